apiVersion: etcdplan/v2
extends: ../common.yaml
cluster: { name: dev-eu, id: "3f1c9a7be2d04856" }
members:
  - { name: infra0, peerURLs: ["https://203.0.113.11:2380"], clientURLs: ["https://203.0.113.11:2379"] }
  - { name: infra1, peerURLs: ["https://203.0.113.12:2380"], clientURLs: ["https://203.0.113.12:2379"] }
  - { name: infra2, peerURLs: ["https://203.0.113.13:2380"], clientURLs: ["https://203.0.113.13:2379"] }
