apiVersion: etcdplan/v2
cluster: { name: bed }
driver: { kind: ssh, ssh: { configFile: ../bed/ssh/config } }
policy: { minHealthyTime: 0s }
connect: { caFile: ../bed/ca.crt, certFile: ../bed/client.crt, keyFile: ../bed/client.key }
host: { env: { ETCD_QUOTA_BACKEND_BYTES: "8589934592", ETCD_MAX_WALS: "7" } }
members:
  - { name: h1, peerURLs: [https://10.77.0.11:2380], clientURLs: [https://10.77.0.11:2379] }
  - { name: h2, peerURLs: [https://10.77.0.12:2380], clientURLs: [https://10.77.0.12:2379] }
  - { name: h3, peerURLs: [https://10.77.0.13:2380], clientURLs: [https://10.77.0.13:2379] }
