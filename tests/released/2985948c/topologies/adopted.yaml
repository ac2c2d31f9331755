# yaml-language-server: $schema=topology.v1.json
# For editors: etcdplan schema topology > topology.v1.json
apiVersion: etcdplan/v1
cluster:
  name: my-cluster                # choose a name
  id: "2bc923b4f6bb45d3"          # refuses any other cluster
  # version: "3.5.30"             # pins the etcd version
connect:
  endpoints: [http://127.0.50.11:2379]
# driver: { kind: ssh }           # default: apply prints a script for each step on a machine
# host: { dataDir: /var/lib/etcd }
policy:
  syncSettings: true              # plans show what you change in host.env
members:
  - name: infra0
    peerURLs: [http://127.0.50.11:2380]
    clientURLs: [http://127.0.50.11:2379]
  - name: infra1
    peerURLs: [http://127.0.50.12:2380]
    clientURLs: [http://127.0.50.12:2379]
  - name: infra2
    peerURLs: [http://127.0.50.13:2380]
    clientURLs: [http://127.0.50.13:2379]
