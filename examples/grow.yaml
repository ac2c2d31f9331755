# yaml-language-server: $schema=../schemas/topology.v1.json
# From three members to five, over three zones.
apiVersion: etcdplan/v2
cluster:
  name: prod-eu
  id: 782a54e9c720358f
driver:
  kind: exec
  exec:
    start: [ops/etcd-on-host, start]
    stop: [ops/etcd-on-host, stop]
    restart: [ops/etcd-on-host, restart]
host:
  dataDir: /var/lib/etcd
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
    zone: eu-1c
  - name: infra3
    peerURLs: [http://192.0.2.14:2380]
    clientURLs: [http://192.0.2.14:2379]
    zone: eu-1a
  - name: infra4
    peerURLs: [http://192.0.2.15:2380]
    clientURLs: [http://192.0.2.15:2379]
    zone: eu-1b
policy:
  zoneSpread: require
