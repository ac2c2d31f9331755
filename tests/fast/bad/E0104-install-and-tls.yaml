apiVersion: etcdplan/v2
cluster: { name: prod-eu }
driver: { kind: ssh }
install: { from: http://mirror.example.org/etcd }
tls: { ca: ca.crt, caKey: ca.key, names: ["https://etcd.example.org"], lifetime: 1s }
members:
  - { name: infra0, address: "192.0.2.11:2379" }
