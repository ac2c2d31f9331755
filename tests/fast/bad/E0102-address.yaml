apiVersion: etcdplan/v2
cluster: { name: prod-eu }
driver: { kind: ssh }
tls: { ca: ca.crt, caKey: ca.key }
members:
  - { name: infra0, adress: 192.0.2.11 }
  - { name: infra1, address: 192.0.2.12, Address: 192.0.2.12 }
  - { name: infra2, hostname: 192.0.2.13 }
  - { name: infra3, role: learner, peerURLs: ["https://192.0.2.14:2380"] }
