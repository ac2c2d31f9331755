apiVersion: etcdplan/v2
driver: { kind: ssh, ssh: { configFile: ../bed/ssh/config } }
policy: { minHealthyTime: 0s }
cluster: { name: bed, version: 3.5.16 }
install: { from: ../archives }
tls: { ca: ../pki/ca.crt, caKey: ../pki/ca.key, names: [etcd.example.org] }
host: { env: { S3_PASSWORD: example } }
members:
  - { name: h1, address: 10.77.0.11 }
  - { name: h2, address: 10.77.0.12 }
  - { name: h3, address: 10.77.0.13 }
