# Cases for the example alerts. tests/lint runs them with `promtool test rules`.
rule_files: [../../examples/monitoring/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: one of three members goes down
    interval: 1m
    input_series:
      - { series: 'up{job="etcd-eu", instance="a"}', values: 1x60 }
      - { series: 'up{job="etcd-eu", instance="b"}', values: 1x20 0x40 }
      - { series: 'up{job="etcd-eu", instance="c"}', values: 1x60 }
      - { series: 'up{job="etcd-alone", instance="d"}', values: 1x60 }
    alert_rule_test:
      - { alertname: EtcdCannotLoseAMember, eval_time: 15m }
      - alertname: EtcdCannotLoseAMember
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: etcd-eu }
            exp_annotations: { summary: "etcd-eu: if one more member fails, writes stop" }

  - name: the job kube-etcd is a cluster, and the job node is not
    interval: 1m
    input_series:
      - { series: 'up{job="kube-etcd", instance="a"}', values: 1x30 }
      - { series: 'up{job="kube-etcd", instance="b"}', values: 0x30 }
      - { series: 'up{job="kube-etcd", instance="c"}', values: 1x30 }
      - { series: 'up{job="node", instance="d"}', values: 0x30 }
    alert_rule_test:
      - alertname: EtcdMemberIsDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: { job: kube-etcd, instance: b }
            exp_annotations: { summary: "b does not answer: start or replace it" }
      - alertname: EtcdCannotLoseAMember
        eval_time: 15m
        exp_alerts:
          - exp_labels: { job: kube-etcd }
            exp_annotations: { summary: "kube-etcd: if one more member fails, writes stop" }

  - name: only a database near a positive quota alerts
    interval: 1m
    input_series:
      - { series: 'etcd_mvcc_db_total_size_in_bytes{instance="full"}', values: 900x30 }
      - { series: 'etcd_server_quota_backend_bytes{instance="full"}', values: 1000x30 }
      - { series: 'etcd_mvcc_db_total_size_in_bytes{instance="half"}', values: 500x30 }
      - { series: 'etcd_server_quota_backend_bytes{instance="half"}', values: 1000x30 }
      - { series: 'etcd_mvcc_db_total_size_in_bytes{instance="unlimited"}', values: 900x30 }
      - { series: 'etcd_server_quota_backend_bytes{instance="unlimited"}', values: -1+0x30 }
    alert_rule_test:
      - alertname: EtcdDatabaseNearQuota
        eval_time: 15m
        exp_alerts:
          - exp_labels: { instance: full }
            exp_annotations: { summary: "full: compact and defragment, or raise the quota, before writes stop" }
