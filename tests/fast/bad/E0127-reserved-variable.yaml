apiVersion: etcdplan/v1
cluster: { name: prod-eu }
members:
  - name: infra0
    peerURLs: [http://192.0.2.11:2380]
    clientURLs: [http://192.0.2.11:2379]
    host:
      env:
        ETCD_NAME: infra0
        ETCD_INITIAL_CLUSTER_STATE: new
  - name: infra1
    peerURLs: [http://192.0.2.12:2380]
    clientURLs: [http://192.0.2.12:2379]
  - name: infra2
    peerURLs: [http://192.0.2.13:2380]
    clientURLs: [http://192.0.2.13:2379]
host:
  env:
    A=B: c
    ETCD_ADVERTISE_CLIENT_URLS: http://192.0.2.11:2379
    ETCD_CONFIG_FILE: /etc/etcd.yaml
    ETCD_DISCOVERY_SRV: example.com
    ETCD_FORCE_NEW_CLUSTER: "true"
    ETCD_INITIAL_CLUSTER_TOKEN: etcd-cluster
    ETCD_INITIAL_ELECTION_TICK_ADVANCE: "true" # says nothing of the kind
    ETCD_LISTEN_METRICS_URLS: http://127.0.0.1:2381 # nor does this
