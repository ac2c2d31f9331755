apiVersion: etcdplan/v1
cluster: { name: prod-eu }
policy: { refresh: true }
members:
  - { name: infra0, peerURLs: [http://10.0.4.11:2380], clientURLs: [http://10.0.4.11:2379] }
