# yaml-language-server: $schema=../schemas/topology.v1.json
# infra1's machine is taken out of service: infra3 takes its place.
apiVersion: etcdplan/v2
cluster:
  name: prod-eu
members:
  - name: infra0
    peerURLs: [http://192.0.2.11:2380]
    clientURLs: [http://192.0.2.11:2379]
  - name: infra2
    peerURLs: [http://192.0.2.13:2380]
    clientURLs: [http://192.0.2.13:2379]
  - name: infra3
    peerURLs: [http://192.0.2.14:2380]
    clientURLs: [http://192.0.2.14:2379]
