apiVersion: etcdplan/v2
extends: common.yaml
cluster: { name: prod-eu, id: "782a54e9c720358f" }
members:
  - { name: infra0, peerURLs: ["https://192.0.2.11:2380"], clientURLs: ["https://192.0.2.11:2379"] }
  - { name: infra1, peerURLs: ["https://192.0.2.12:2380"], clientURLs: ["https://192.0.2.12:2379"] }
  - { name: infra2, peerURLs: ["https://192.0.2.13:2380"], clientURLs: ["https://192.0.2.13:2379"] }
