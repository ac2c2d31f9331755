apiVersion: etcdplan/v2
extends: ../common.yaml
cluster: { name: dev-eu, id: "3f1c9a7be2d04856" }
members:
  - { name: infra0, peerURLs: ["https://10.0.2.11:2380"], clientURLs: ["https://10.0.2.11:2379"] }
  - { name: infra1, peerURLs: ["https://10.0.2.12:2380"], clientURLs: ["https://10.0.2.12:2379"] }
  - { name: infra2, peerURLs: ["https://10.0.2.13:2380"], clientURLs: ["https://10.0.2.13:2379"] }
