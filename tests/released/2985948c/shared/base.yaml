apiVersion: etcdplan/v1
connect: { endpoints: [http://127.0.50.11:2379] }
policy: { backupDir: backups, wipeRemoved: true }
host: { env: { ETCD_LOG_LEVEL: warn, ETCD_MAX_WALS: "6", ETCD_MAX_SNAPSHOTS: "6" } }
