apiVersion: etcdplan/v1
cluster: { name: prod-eu }
connect:
  credentials: host
  certFile: client.crt
  keyFile: client.key
members:
  - { name: infra0, peerURLs: [https://192.0.2.11:2380], clientURLs: [https://192.0.2.11:2379] }
