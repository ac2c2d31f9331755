apiVersion: etcdplan/v2
cluster: { name: prod-eu }
install: { from: archives }
tls: { ca: ca.crt, caKey: ca.key }
members:
  - { name: infra0, address: 192.0.2.11 }
