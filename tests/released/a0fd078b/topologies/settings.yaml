apiVersion: etcdplan/v2
cluster: { name: sandbox }
driver: { kind: process, process: { root: members } }
policy: { minHealthyTime: 1s }
host: { env: { ETCD_MAX_WALS: "7" } }
members:
  - { name: infra0, peerURLs: [http://127.0.50.11:2380], clientURLs: [http://127.0.50.11:2379] }
  - { name: infra1, peerURLs: [http://127.0.50.12:2380], clientURLs: [http://127.0.50.12:2379] }
  - { name: infra2, peerURLs: [http://127.0.50.13:2380], clientURLs: [http://127.0.50.13:2379] }
