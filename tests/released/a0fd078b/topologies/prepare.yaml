apiVersion: etcdplan/v2
cluster: { name: sandbox }
driver: { kind: process, process: { root: members } }
host: { env: { ETCD_MAX_WALS: "7", S3_PASSWORD: example } }
policy: { minHealthyTime: 1s, backup: before-apply, backupDir: backups }
hooks: { prepare: ['true'] }
members:
  - { name: infra0, peerURLs: [http://127.0.50.11:2380], clientURLs: [http://127.0.50.11:2379], host: { listenClientURLs: [http://127.0.50.11:2379, http://127.0.50.11:2479] } }
  - { name: infra1, peerURLs: [http://127.0.50.12:2380], clientURLs: [http://127.0.50.12:2379] }
  - { name: infra3, peerURLs: [http://127.0.50.14:2380], clientURLs: [http://127.0.50.14:2379] }
