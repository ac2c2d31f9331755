apiVersion: etcdplan/v2
extends: ../common.yaml
cluster: { name: staging-eu, id: "b60e47d1a9c3f528" }
members:
  - { name: infra0, peerURLs: ["https://203.0.113.21:2380"], clientURLs: ["https://203.0.113.21:2379"] }
  - { name: infra1, peerURLs: ["https://203.0.113.22:2380"], clientURLs: ["https://203.0.113.22:2379"] }
  - { name: infra2, peerURLs: ["https://203.0.113.23:2380"], clientURLs: ["https://203.0.113.23:2379"] }
