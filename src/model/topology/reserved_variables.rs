//! The variables that `host.env` must not set.

/// Prefixes of the etcd settings that determine a process's member and cluster identity, each with the reason
/// why `host.env` must not set it.
const IDENTITY: [(&str, &str); 13] = [
    ("ETCD_NAME", "`name:` sets it"),
    ("ETCD_DATA_DIR", "`host.dataDir` sets it"),
    ("ETCD_WAL_DIR", "`host.walDir` sets it"),
    ("ETCD_INITIAL_CLUSTER_TOKEN", "only a new cluster needs a token, and etcdplan generates it"),
    ("ETCD_INITIAL_CLUSTER", "etcdplan sets it from the member list when a member joins"),
    ("ETCD_INITIAL_ADVERTISE_PEER_URLS", "`peerURLs:` sets it"),
    ("ETCD_ADVERTISE_CLIENT_URLS", "`clientURLs:` sets it"),
    ("ETCD_LISTEN_PEER_URLS", "`host.listenPeerURLs` sets it"),
    ("ETCD_LISTEN_CLIENT_URLS", "`host.listenClientURLs` sets it"),
    ("ETCD_DISCOVERY", "members are found by their `peerURLs:`"),
    ("ETCD_FORCE_NEW_CLUSTER", "it would start a second cluster"),
    (
        "ETCD_CONFIG_FILE",
        "etcd would ignore all other settings: put the settings of that file into `host.env`",
    ),
    ("ETCD_PROXY", "a proxy is not a member"),
];

/// If a setting determines member or cluster identity, returns the reason why `host.env` must not set it.
pub(crate) fn identity(setting: &str) -> Option<&'static str> {
    IDENTITY.iter().find(|(name, _)| setting.starts_with(name)).map(|(_, instead)| *instead)
}
