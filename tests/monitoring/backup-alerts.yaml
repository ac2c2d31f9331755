# Cases for the example alerts on backups. tests/lint runs them with `promtool test rules`.
rule_files: [../../examples/monitoring/backup-alerts.yaml]
evaluation_interval: 1h
tests:
  - name: both timers stop
    interval: 1h
    input_series:
      - { series: 'etcdplan_backup_timestamp_seconds{check="verify", cluster="eu"}', values: 0x220 }
      - { series: 'etcdplan_backup_timestamp_seconds{check="restore", cluster="eu"}', values: 0x220 }
      - { series: 'etcdplan_backup_checked_timestamp_seconds{check="restore", cluster="eu"}', values: 0x220 }
    alert_rule_test:
      - { alertname: EtcdBackupIsOld, eval_time: 25h }
      - alertname: EtcdBackupIsOld
        eval_time: 27h
        exp_alerts:
          - exp_labels: { check: verify, cluster: eu }
            exp_annotations: { summary: "eu: no backup for more than 26 hours" }
      - { alertname: EtcdDrillIsOverdue, eval_time: 7d }
      - alertname: EtcdDrillIsOverdue
        eval_time: 9d
        exp_alerts:
          - exp_labels: { check: restore, cluster: eu }
            exp_annotations: { summary: "eu: no restore drill for more than 8 days" }

  - name: the folder is empty, and the drill has never run
    interval: 1h
    input_series:
      - { series: 'etcdplan_backup_ok{check="verify", path="/backups"}', values: 0x3 }
    alert_rule_test:
      - alertname: EtcdBackupIsBad
        eval_time: 2h
        exp_alerts:
          - exp_labels: { check: verify, path: /backups }
            exp_annotations: { summary: "/backups: the check 'verify' of the newest backup has failed" }
      - alertname: EtcdBackupsAreNotChecked
        eval_time: 2h
        exp_alerts:
          - exp_labels: { check: restore }
            exp_annotations: { summary: "no machine reports the check 'restore' of etcd's backups" }
