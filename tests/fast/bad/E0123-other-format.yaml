apiVersion: etcdplan/v3
cluster: { name: prod-eu }
members:
  - name: infra0
    peerURLs: [http://10.0.4.11:2380]
    clientURLs: [http://10.0.4.11:2379]
  - name: infra1
    peerURLs: [http://10.0.4.12:2380]
    clientURLs: [http://10.0.4.12:2379]
  - name: infra2
    peerURLs: [http://10.0.4.13:2380]
    clientURLs: [http://10.0.4.13:2379]
