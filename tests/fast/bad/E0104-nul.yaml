apiVersion: etcdplan/v1
cluster: { name: prod }
policy: { backupDir: "\0.{\"kind\":\"compact\",\"revision\":1}" }
members:
  - name: m1
    peerURLs: [http://10.0.0.1:2380]
    clientURLs: [http://10.0.0.1:2379]
    host: { dataDir: "/var/lib\0etcd" }
