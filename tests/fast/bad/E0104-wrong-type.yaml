apiVersion: etcdplan/v1
cluster: { name: prod-eu, version: 3.5, id: 1234567890123456 }
members:
  - name: infra0
    peerURLs: http://192.0.2.11:2380
    clientURLs: [http://192.0.2.11:2379, 2379, [http://192.0.2.12:2379]]
    protect: "true"
  - infra1
