# yaml-language-server: $schema=../schemas/topology.v1.json
# infra1 moves to another machine and takes its data directory with it.
apiVersion: etcdplan/v2
cluster:
  name: prod-eu
members:
  - name: infra0
    peerURLs: [http://10.0.4.11:2380]
    clientURLs: [http://10.0.4.11:2379]
  - name: infra1
    peerURLs: [http://10.0.9.21:2380]
    clientURLs: [http://10.0.9.21:2379]
    data: copy
  - name: infra2
    peerURLs: [http://10.0.4.13:2380]
    clientURLs: [http://10.0.4.13:2379]
