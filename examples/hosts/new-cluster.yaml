# yaml-language-server: $schema=../../schemas/topology.v1.json
# A cluster with mutual TLS, on hosts that have only ssh and sudo. Create the CA, and run `apply --bootstrap`.
apiVersion: etcdplan/v2
cluster: { name: prod-eu, version: "3.6.16" }
driver: { kind: ssh }
install: { from: https://github.com/etcd-io/etcd/releases/download }
tls: { ca: pki/ca.crt, caKey: /secure/ca.key }
members:
  - { name: infra0, address: 192.0.2.11 }
  - { name: infra1, address: 192.0.2.12 }
  - { name: infra2, address: 192.0.2.13 }
