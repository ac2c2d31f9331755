apiVersion: etcdplan/v1
cluster: { name: sandbox }
driver: { kind: process, process: { root: members } }
members:
  - { name: infra0, peerURLs: [http://127.0.50.11:2380], clientURLs: [http://127.0.50.11:2379] }
  - { name: infra1, peerURLs: [http://127.0.50.12:2380], clientURLs: [http://127.0.50.12:2379] }
  - { name: infra7, peerURLs: [http://127.0.50.13:2380], clientURLs: [http://127.0.50.13:2379] }
