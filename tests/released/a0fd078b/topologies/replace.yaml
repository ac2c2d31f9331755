apiVersion: etcdplan/v2
cluster: { name: sandbox }
driver: { kind: process, process: { root: members } }
policy: { minHealthyTime: 1s }
members:
  - { name: infra0, peerURLs: [http://127.0.50.11:2380], clientURLs: [http://127.0.50.11:2379] }
  - { name: infra1, peerURLs: [http://127.0.50.12:2380], clientURLs: [http://127.0.50.12:2379] }
  - { name: infra3, peerURLs: [http://127.0.50.14:2380], clientURLs: [http://127.0.50.14:2379] }
