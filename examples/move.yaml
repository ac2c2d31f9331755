# yaml-language-server: $schema=../schemas/topology.v1.json
# infra1 moves to another machine and takes its data directory with it.
apiVersion: etcdplan/v2
cluster:
  name: prod-eu
members:
  - name: infra0
    peerURLs: [http://192.0.2.11:2380]
    clientURLs: [http://192.0.2.11:2379]
  - name: infra1
    peerURLs: [http://198.51.100.21:2380]
    clientURLs: [http://198.51.100.21:2379]
    data: copy
  - name: infra2
    peerURLs: [http://192.0.2.13:2380]
    clientURLs: [http://192.0.2.13:2379]
