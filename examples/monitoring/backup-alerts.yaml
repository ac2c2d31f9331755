# Alerts on the metrics of `etcdplan backup verify --metrics`, for a nightly backup and a weekly drill.
groups:
  - name: etcd-backups
    rules:
      - alert: EtcdBackupIsBad
        expr: etcdplan_backup_ok == 0
        annotations:
          summary: "{{ or $labels.cluster $labels.path }}: the check '{{ $labels.check }}' of the newest backup has failed"
      - alert: EtcdBackupIsOld
        # This also fires if the job no longer runs, and so leaves its old metrics in place.
        expr: time() - etcdplan_backup_timestamp_seconds{check="verify"} > 26 * 3600
        annotations:
          summary: "{{ $labels.cluster }}: no backup for more than 26 hours"
      - alert: EtcdDrillIsOverdue
        expr: time() - etcdplan_backup_checked_timestamp_seconds{check="restore"} > 8 * 86400
        annotations:
          summary: "{{ or $labels.cluster $labels.path }}: no restore drill for more than 8 days"
      - alert: EtcdBackupsAreNotChecked
        expr: absent(etcdplan_backup_ok{check="verify"}) or absent(etcdplan_backup_ok{check="restore"})
        for: 1h
        annotations:
          summary: "no machine reports the check '{{ $labels.check }}' of etcd's backups"
