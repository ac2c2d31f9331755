# What the production clusters share.
apiVersion: etcdplan/v2
extends: ../common.yaml
host:
  env:
    ETCD_QUOTA_BACKEND_BYTES: "8589934592"
