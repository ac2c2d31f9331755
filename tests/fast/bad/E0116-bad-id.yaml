apiVersion: etcdplan/v1
cluster: { name: prod-eu, id: prod }
members:
  - name: infra0
    peerURLs: [http://192.0.2.11:2380]
    clientURLs: [http://192.0.2.11:2379]
    id: 8e9e05c52164694d0
  - name: infra1
    peerURLs: [http://192.0.2.12:2380]
    clientURLs: [http://192.0.2.12:2379]
    id: "0"
  - name: infra2
    peerURLs: [http://192.0.2.13:2380]
    clientURLs: [http://192.0.2.13:2379]
    id: 0x5ee5
