//! The records that etcdplan keeps in the cluster, under `etcdplan/`. For the lock, see `live/etcd/lock.rs`.

pub(crate) mod deferred;
pub(crate) mod installs;
pub(crate) mod last_apply;
pub(crate) mod out_of_service;
pub(crate) mod pause;
pub(crate) mod review;
