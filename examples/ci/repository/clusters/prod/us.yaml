apiVersion: etcdplan/v2
extends: common.yaml
cluster: { name: prod-us, id: "d94b02c67e1fa835" }
members:
  - { name: infra0, peerURLs: ["https://198.51.100.11:2380"], clientURLs: ["https://198.51.100.11:2379"] }
  - { name: infra1, peerURLs: ["https://198.51.100.12:2380"], clientURLs: ["https://198.51.100.12:2379"] }
  - { name: infra2, peerURLs: ["https://198.51.100.13:2380"], clientURLs: ["https://198.51.100.13:2379"] }
