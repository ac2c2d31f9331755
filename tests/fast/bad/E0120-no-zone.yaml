apiVersion: etcdplan/v1
cluster: { name: prod-eu }
members:
  - name: infra0
    peerURLs: [http://192.0.2.11:2380]
    clientURLs: [http://192.0.2.11:2379]
    zone: eu-1a
  - name: infra1
    peerURLs: [http://192.0.2.12:2380]
    clientURLs: [http://192.0.2.12:2379]
    zone: eu-1b
  - name: infra2
    peerURLs: [http://192.0.2.13:2380]
    clientURLs: [http://192.0.2.13:2379]
policy: { zoneSpread: require }
