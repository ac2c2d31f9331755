# yaml-language-server: $schema=../schemas/topology.v1.json
# The cluster that examples/live/healthy.json was recorded from.
apiVersion: etcdplan/v2
cluster:
  name: prod-eu
  id: 782a54e9c720358f
members:
  - name: infra0
    peerURLs: [http://192.0.2.11:2380]
    clientURLs: [http://192.0.2.11:2379]
  - name: infra1
    peerURLs: [http://192.0.2.12:2380]
    clientURLs: [http://192.0.2.12:2379]
  - name: infra2
    peerURLs: [http://192.0.2.13:2380]
    clientURLs: [http://192.0.2.13:2379]
