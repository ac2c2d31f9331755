apiVersion: etcdplan/v1
driver: { kind: process, process: { root: members } }
cluster: { name: sandbox, id: "3369504b6373cab7" }
members:
  - { name: infra0, peerURLs: [http://127.0.50.11:2380], clientURLs: [http://127.0.50.11:2379] }
  - { name: infra1, peerURLs: [http://127.0.50.12:2380], clientURLs: [http://127.0.50.12:2379] }
  - { name: infra2, peerURLs: [http://127.0.50.13:2380], clientURLs: [http://127.0.50.13:2379] }
