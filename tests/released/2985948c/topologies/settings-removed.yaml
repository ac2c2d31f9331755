apiVersion: etcdplan/v1
cluster: { name: sandbox }
driver: { kind: exec, exec: { restart: [./new-process, etcd], reboot: [./new-process, etcd] } }
policy: { syncSettings: true }
host: { env: { ETCD_QUOTA_BACKEND_BYTES: "2147483648", S3_PASSWORD: example } }
members:
  - { name: infra0, peerURLs: [http://127.0.50.11:2380], clientURLs: [http://127.0.50.11:2379] }
  - { name: infra1, peerURLs: [http://127.0.50.12:2380], clientURLs: [http://127.0.50.12:2379] }
  - { name: infra2, peerURLs: [http://127.0.50.13:2380], clientURLs: [http://127.0.50.13:2379] }
