apiVersion: etcdplan/v1
cluster: {}
driver: { exec: { start: [./start.sh] } }
members:
  - name: infra0
    peerURLs: [http://192.0.2.11:2380]
