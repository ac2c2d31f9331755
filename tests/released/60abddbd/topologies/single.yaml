apiVersion: etcdplan/v1
cluster: { name: sandbox }
driver: { kind: process, process: { root: /tmp/etcdplan-samples/sandbox/members } }
policy: { allowOutage: true, syncSettings: true }
hooks: { afterStart: [test, -e, /tmp/etcdplan-samples/may-serve] }
host: { env: { ETCD_MAX_WALS: "6" } }
members:
  - { name: infra0, peerURLs: [http://127.0.50.11:2380], clientURLs: [http://127.0.50.11:2379] }
