apiVersion: etcdplan/v1
cluster: { name: prod-eu, id: "14841639068965178418" }
driver: { kind: SSH }
members:
  - { name: infra0, id: 2777639186554634659, peerURLs: [http://192.0.2.11:2380], clientURLs: [http://192.0.2.11:2379] }
