//! The boundary on real servers and hosts. Each function only passes its request on.

mod etcd;
mod hosts;
