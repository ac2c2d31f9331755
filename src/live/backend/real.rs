//! The backend for real servers and hosts. It only forwards requests to the etcd client and the drivers.

mod etcd;
mod hosts;
