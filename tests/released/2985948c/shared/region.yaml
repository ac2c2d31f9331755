apiVersion: etcdplan/v1
extends: base.yaml
host: { env: { ETCD_MAX_WALS: "7" } }
