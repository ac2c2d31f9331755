apiVersion: etcdplan/v1
cluster: { name: prod-eu }
members:
  - name: infra0
    peerURL: [http://192.0.2.11:2380]
    peerURLs: [http://192.0.2.11:2380]
    clientURLs: [http://192.0.2.11:2379]
    protcet: true
    rack: b7
policy: { minCanLoose: 1 }
