apiVersion: etcdplan/v1
cluster: { name: prod-eu }
connect: { endpoints: [192.0.2.11:2379] }
members:
  - name: infra0
    peerURLs: [192.0.2.11:2380, http://192.0.2.11, HTTP://192.0.2.11:2381]
    clientURLs: [http://192.0.2.11:2379/v3, http://192.0.2.11:99999, "http://::1:2379"]
