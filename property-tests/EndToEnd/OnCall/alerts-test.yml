# For `promtool test rules`: no alert fires for a sound cluster, and each fires for its fault.
rule_files: [../../../docs/alerts.yml]
tests:
  - name: a sound cluster with a brief problem
    interval: 1m
    input_series:
      - { series: 'up{job="tansu"}', values: 1+0x70 }
      - { series: 'tansu_problems{job="tansu",kind="links"}', values: 0+0x60 1+0x4 0+0x5 }
      - { series: 'tansu_store_errors_total{instance="a"}', values: 0+1x70 }
      - { series: 'tansu_store_failures_total{store="log",cause="throttled"}', values: 0+1x70 }
      - { series: 'tansu_commit_wait_seconds_bucket{log="shard-0",le="0.5"}', values: 0+100x70 }
      - { series: 'tansu_commit_wait_seconds_bucket{log="shard-0",le="+Inf"}', values: 0+100x70 }
      - { series: 'tansu_commit_conflicts_total{log="shard-0"}', values: 0+1x70 }
      - { series: 'tansu_commit_seconds_count{log="shard-0"}', values: 0+100x70 }
      - { series: tansu_commit_undecidable_total, values: 1+0x70 }
      - { series: 'tansu_group_lag{group="g",topic="t"}', values: 5000+0x70 }
      - { series: 'tansu_group_lag_seconds{group="g",topic="t"}', values: 20+0x60 900 20+0x9 }
      - { series: 'up{job="another program"}', values: 0+0x70 }
      - { series: tansu_commit_bytes_sum, values: 0+60000000x70 }
      - { series: tansu_compaction_passes_total, values: 0+1x70 }
      - { series: 'process_resident_memory_bytes{job="tansu"}', values: 800000000+0x70 }
      - { series: 'tansu_memory_limit_bytes{job="tansu"}', values: 1073741824+0x70 }
      - { series: tansu_standby_lag_seconds, values: 1+0x60 90 150 1+0x8 }
      - { series: tansu_backup_timestamp_seconds, values: -86400+0x70 }
      - { series: 'process_resident_memory_bytes{job="another program"}', values: 900000000+0x70 }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[70m])', eval_time: 70m, exp_samples: [] }
  - name: every fault
    interval: 1m
    input_series:
      - { series: 'up{job="tansu"}', values: 0+0x70 }
      - { series: 'tansu_problems{job="tansu",instance="a",kind="tables"}', values: 1+0x70 }
      - { series: 'tansu_problems{job="tansu",instance="b",kind="tables"}', values: 1+0x70 }
      - { series: 'tansu_problems{instance="a",kind="writes"}', values: 0+0x60 1+0x9 }
      - { series: 'tansu_store_failures_total{store="log",cause="throttled"}', values: 0+60x70 }
      - { series: 'tansu_commit_wait_seconds_bucket{log="shard-0",le="5"}', values: 0+50x70 }
      - { series: 'tansu_commit_wait_seconds_bucket{log="shard-0",le="+Inf"}', values: 0+100x70 }
      - { series: 'tansu_commit_conflicts_total{log="shard-0"}', values: 0+80x70 }
      - { series: 'tansu_commit_seconds_count{log="shard-0"}', values: 0+100x70 }
      - { series: tansu_commit_undecidable_total, values: 0+0x60 1+0x10 }
      - { series: 'tansu_group_lag{group="g",topic="t"}', values: 0+5000x70 }
      # A restart leaves a gap.
      - { series: 'tansu_group_lag_seconds{group="g",topic="t"}', values: 0+60x66 stale _ 4140+60x1 }
      - { series: 'tansu_group_expired_records{group="g",topic="t"}', values: _x60 100+100x8 stale }
      - { series: 'up{job="tansu-prod-metrics"}', values: 0+0x70 }
      - { series: 'up{job="pods",instance="broker"}', values: 1+0x10 0+0x60 }
      - { series: 'up{job="pods",instance="another program"}', values: 0+0x70 }
      - { series: 'tansu_memory_limit_bytes{job="pods",instance="broker"}', values: 1+0x10 stale }
      # Another cluster's maintenance must not silence the alert.
      - { series: 'tansu_compaction_passes_total{namespace="staging"}', values: 0+1x70 }
      - { series: tansu_commit_bytes_sum, values: 0+60000000x70 }
      - { series: tansu_compaction_passes_total, values: 7+0x70 }
      - { series: 'process_resident_memory_bytes{job="tansu"}', values: 200000000+0x70 }
      - { series: 'tansu_memory_limit_bytes{job="tansu"}', values: 201326592+0x70 }
      - { series: 'tansu_problems{job="tansu",instance="b",kind="damage"}', values: 1+0x70 }
      - { series: tansu_standby_lag_seconds, values: 0+60x70 }
      # The series ends at a failover, before the backup is overdue.
      - { series: tansu_backup_timestamp_seconds, values: -92000+0x10 stale }
      - { series: 'tansu_state_created{job="tansu",kind="groups",client="job-*",user="User:a"}', values: _x66 900+9x4 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="TansuDown"}', value: 3 }
          - { labels: '{alertname="TansuGroupDelayed"}', value: 1 }
          - { labels: '{alertname="TansuGroupLosesRecords"}', value: 1 }
          - { labels: '{alertname="TansuProblem"}', value: 2 }
          - { labels: '{alertname="TansuStoreFails"}', value: 1 }
          - { labels: '{alertname="TansuStoreThrottled"}', value: 1 }
          - { labels: '{alertname="TansuCommitsSlow"}', value: 1 }
          - { labels: '{alertname="TansuConflicts"}', value: 1 }
          - { labels: '{alertname="TansuUndecidable"}', value: 1 }
          - { labels: '{alertname="TansuGroupBehind"}', value: 1 }
          - { labels: '{alertname="TansuNothingCompacted"}', value: 1 }
          - { labels: '{alertname="TansuMemory"}', value: 1 }
          - { labels: '{alertname="TansuClientFillsMemory"}', value: 1 }
          - { labels: '{alertname="TansuStandbyBehind"}', value: 1 }
          - { labels: '{alertname="TansuBackupOld"}', value: 1 }
      - { expr: 'ALERTS{severity!~"critical|warning"}', eval_time: 70m, exp_samples: [] }
      - expr: count by (kind, severity) (ALERTS{alertname="TansuProblem",alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{kind="damage",severity="critical"}', value: 1 }
          - { labels: '{kind="tables",severity="warning"}', value: 1 }
  - name: all targets disappear
    interval: 1m
    input_series:
      - { series: 'up{job="tansu-metrics",namespace="pending",instance="a"}', values: 1+0x10 stale }
      - { series: 'up{job="tansu-metrics",namespace="pending",instance="b"}', values: 1+0x10 stale }
      - { series: 'kube_deployment_spec_replicas{job="kube-state-metrics",namespace="pending",deployment="tansu"}', values: 2+0x30 }
      - { series: 'kube_deployment_status_replicas_available{job="kube-state-metrics",namespace="pending",deployment="tansu"}', values: 2+0x10 0+0x19 }
      - { series: 'kube_deployment_spec_replicas{job="kube-state-metrics",namespace="never-scheduled",deployment="tansu"}', values: 3+0x30 }
      - { series: 'kube_deployment_status_replicas_available{job="kube-state-metrics",namespace="never-scheduled",deployment="tansu"}', values: 0+0x30 }
      # Another cluster's brokers must not silence the alert.
      - { series: 'up{job="tansu-metrics",namespace="staging",instance="a"}', values: 1+0x30 }
    promql_expr_test:
      - expr: count by (alertname, namespace, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="TansuNoBrokers",namespace="pending",job="tansu-metrics"}', value: 1 }
          - { labels: '{alertname="TansuNoBrokers",namespace="never-scheduled",job="tansu-metrics"}', value: 1 }
  - name: targets disappear on purpose
    interval: 1m
    input_series:
      - { series: 'up{job="tansu-metrics",namespace="scaled-to-zero",instance="a"}', values: 1+0x10 stale }
      - { series: 'kube_deployment_spec_replicas{job="kube-state-metrics",namespace="scaled-to-zero",deployment="tansu"}', values: 1+0x10 0+0x19 }
      - { series: 'kube_deployment_status_replicas_available{job="kube-state-metrics",namespace="scaled-to-zero",deployment="tansu"}', values: 1+0x10 0+0x19 }
      - { series: 'up{job="tansu-metrics",namespace="no-kube-state-metrics",instance="a"}', values: 1+0x10 stale }
      - { series: 'up{job="tansu-metrics",namespace="uninstalled",instance="a"}', values: 1+0x10 stale }
      - { series: 'kube_deployment_spec_replicas{job="kube-state-metrics",namespace="uninstalled",deployment="tansu"}', values: 1+0x10 stale }
      - { series: 'kube_deployment_status_replicas_available{job="kube-state-metrics",namespace="uninstalled",deployment="tansu"}', values: 1+0x10 stale }
      - { series: 'up{job="tansu-metrics",namespace="replaced",instance="a"}', values: 1+0x10 stale }
      - { series: 'up{job="tansu-metrics",namespace="replaced",instance="b"}', values: _x14 1+0x16 }
      # A broker that is scraped under another job's name.
      - { series: 'kube_deployment_spec_replicas{job="kube-state-metrics",namespace="annotated",deployment="tansu"}', values: 1+0x30 }
      - { series: 'kube_deployment_status_replicas_available{job="kube-state-metrics",namespace="annotated",deployment="tansu"}', values: 1+0x30 }
      - { series: 'kube_deployment_spec_replicas{job="kube-state-metrics",namespace="another-program",deployment="shop"}', values: 1+0x30 }
      - { series: 'kube_deployment_status_replicas_available{job="kube-state-metrics",namespace="another-program",deployment="shop"}', values: 0+0x30 }
      # Suspended machines on Fly, scraped by its collector or by your own Prometheus.
      - { series: 'tansu_memory_limit_bytes{app="tansu",instance="a"}', values: 1+0x10 stale }
      - { series: 'up{job="tansu",instance="b"}', values: 1+0x10 stale }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[30m])', eval_time: 30m, exp_samples: [] }
