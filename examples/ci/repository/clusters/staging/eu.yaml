apiVersion: etcdplan/v2
extends: ../common.yaml
cluster: { name: staging-eu, id: "b60e47d1a9c3f528" }
members:
  - { name: infra0, peerURLs: ["https://10.0.3.11:2380"], clientURLs: ["https://10.0.3.11:2379"] }
  - { name: infra1, peerURLs: ["https://10.0.3.12:2380"], clientURLs: ["https://10.0.3.12:2379"] }
  - { name: infra2, peerURLs: ["https://10.0.3.13:2380"], clientURLs: ["https://10.0.3.13:2379"] }
