apiVersion: etcdplan/v1
cluster: { name: second }
driver: { kind: process, process: { root: ../second/members } }
members:
  - { name: infra0, peerURLs: [http://127.0.50.21:2380], clientURLs: [http://127.0.50.21:2379] }
  - { name: infra1, peerURLs: [http://127.0.50.22:2380], clientURLs: [http://127.0.50.22:2379] }
  - { name: infra4, peerURLs: [http://127.0.50.25:2380], clientURLs: [http://127.0.50.25:2379] }
