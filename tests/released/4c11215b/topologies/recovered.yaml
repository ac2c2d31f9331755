apiVersion: etcdplan/v2
cluster: { name: bed }
driver: { kind: ssh, ssh: { configFile: ../bed/ssh/config } }
policy: { minHealthyTime: 0s }
connect: { caFile: ../bed/ca.crt, certFile: ../bed/client.crt, keyFile: ../bed/client.key }
host: { env: { ETCD_QUOTA_BACKEND_BYTES: "8589934592" } }
members:
  - { name: one, peerURLs: [https://10.77.0.11:2380], clientURLs: [https://10.77.0.11:2379] }
  - { name: h4, peerURLs: [https://10.77.0.14:2380], clientURLs: [https://10.77.0.14:2379] }
  - { name: h5, peerURLs: [https://10.77.0.15:2380], clientURLs: [https://10.77.0.15:2379] }
