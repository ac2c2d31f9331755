# yaml-language-server: $schema=../schemas/topology.v1.json
# From three members to one: infra1 and infra2 leave.
apiVersion: etcdplan/v2
cluster:
  name: prod-eu
members:
  - name: infra0
    peerURLs: [http://192.0.2.11:2380]
    clientURLs: [http://192.0.2.11:2379]
