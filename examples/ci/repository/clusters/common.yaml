# What all clusters share. A change of this file is planned for every cluster.
apiVersion: etcdplan/v2
connect:
  caFile: /etc/etcdplan/ca.crt # on the runner
  user: reader
driver: { kind: ssh }
host:
  env:
    ETCD_AUTO_COMPACTION_MODE: periodic
    ETCD_AUTO_COMPACTION_RETENTION: 1h
