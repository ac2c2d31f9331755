apiVersion: etcdplan/v1
cluster: { name: prod-eu }
driver: { kind: exce }
policy: { minCanLose: many, maxLearnerLag: -1, zoneSpread: reqire }
members:
  - name: infra0
    peerURLs: [http://192.0.2.11:2380]
    clientURLs: [http://192.0.2.11:2379]
    role: vote
    data: move
