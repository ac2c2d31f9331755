# Alerts on etcd's own metrics. Each cluster is a scrape job whose name contains `etcd`, such as `etcd-eu` or
# `kube-etcd`. Do not put `etcd` in the name of a job that scrapes anything else: its targets would count as members.
groups:
  - name: etcd
    rules:
      - alert: EtcdHasNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has no leader: it cannot write"
      - alert: EtcdCannotLoseAMember
        expr: |
          sum by (job) (up{job=~".*etcd.*"}) <= floor(count by (job) (up{job=~".*etcd.*"}) / 2) + 1
          and count by (job) (up{job=~".*etcd.*"}) > 2
        for: 2m
        annotations:
          summary: "{{ $labels.job }}: if one more member fails, writes stop"
      - alert: EtcdMemberIsDown
        expr: up{job=~".*etcd.*"} == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} does not answer: start or replace it"
      - alert: EtcdStaysLearner
        # Before 3.6, etcd's own metric stays 0 on a learner that joined by a snapshot. The second one is from
        # `etcdplan status --format prometheus`.
        expr: etcd_server_is_learner == 1 or etcdplan_member_is_learner == 1
        for: 1h
        annotations:
          summary: "{{ or $labels.name $labels.instance }} still does not vote: was an apply interrupted?"
      - alert: EtcdDatabaseNearQuota
        # A negative quota means that there is no limit.
        expr: etcd_mvcc_db_total_size_in_bytes > 0.8 * (etcd_server_quota_backend_bytes > 0)
        for: 10m
        annotations:
          summary: "{{ $labels.instance }}: compact and defragment, or raise the quota, before writes stop"
      - alert: EtcdDiskIsSlow
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        annotations:
          summary: "{{ $labels.instance }}: a sync takes {{ $value | humanizeDuration }}, and elections may follow"
