apiVersion: etcdplan/v1
cluster: { name: sandbox }
driver: { kind: exec, exec: { start: [ops/host, start], stop: [ops/host, stop], check: [ops/host, check], timeout: 90s } }
connect: { endpoints: [http://127.0.50.11:2379], user: root }
host: { dataDir: /var/lib/etcd, env: { ETCD_LOG_LEVEL: warn }, vars: { rack: b7 } }
members:
  - { name: infra0, peerURLs: [http://127.0.50.11:2380], clientURLs: [http://127.0.50.11:2379], protect: true }
  - { name: infra1, peerURLs: [http://127.0.50.12:2380], clientURLs: [http://127.0.50.12:2379] }
  - { name: infra3, peerURLs: [http://127.0.50.14:2380], clientURLs: [http://127.0.50.14:2379], host: { address: infra3.example.com, walDir: /fast/wal } }
