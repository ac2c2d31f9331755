# What all clusters share. A change of this file is planned for every cluster.
apiVersion: etcdplan/v2
connect: { via: ssh, credentials: host } # each cluster's own hosts supply its certificates
driver: { kind: ssh }
host:
  env:
    ETCD_AUTO_COMPACTION_MODE: periodic
    ETCD_AUTO_COMPACTION_RETENTION: 1h
