# For `promtool test rules`: the first and the last second at which each alert fires during an incident.
# Every incident begins at 600 s. The series of storage failures follow scrapes of a broker with a standby, a light
# load and a failing S3 mock. `0+0x40` covers the healthy ten minutes, with a scrape every 15 s.
rule_files: [../../../docs/alerts.yml]
evaluation_interval: 15s
tests:
  - name: the store resets all connections until 727 s
    interval: 15s
    input_series:
      - { series: 'tansu_problems{kind="store"}', values: 0+0x40 1+0x7 0+0x110 }
      - { series: 'tansu_problems{kind="writes"}', values: 0+0x40 1+0x7 0+0x110 }
      - { series: 'tansu_problem_start_time_seconds{kind="writes",cause="unreachable"}', values: _x41 601+0x7 stale }
      - { series: 'tansu_store_errors_total{operation="append"}', values: 0+0x40 25+20x7 170+0x110 }
      - { series: 'tansu_store_failures_total{store="log",cause="unreachable"}', values: 0+0x40 84+55x7 493+0x110 }
      - { series: tansu_standby_lag_seconds, values: 1+0x40 15.6+15x7 1+0x110 }
      # The commits that have waited are counted only after the recovery.
      - { series: 'tansu_commit_wait_seconds_bucket{le="1"}', values: 0+33x40 1321+0x7 1339+33x110 }
      - { series: 'tansu_commit_wait_seconds_bucket{le="30"}', values: 0+33x40 1321+0x7 1400+33x110 }
      - { series: 'tansu_commit_wait_seconds_bucket{le="+Inf"}', values: 0+33x40 1321+0x7 1400+33x110 }
      - { series: tansu_commit_seconds_count, values: 0+33x40 1321+0x7 1340+33x110 }
    promql_expr_test:
      - expr: &spans >-
          label_replace(min by (alertname) (min_over_time(timestamp(ALERTS{alertstate="firing"})[2h:15s])),
            "at", "first", "", "")
          or label_replace(max by (alertname) (max_over_time(timestamp(ALERTS{alertstate="firing"})[2h:15s])),
            "at", "last", "", "")
        eval_time: 39m
        exp_samples:
          - { labels: '{alertname="TansuStoreFails",at="first"}', value: 675 }
          - { labels: '{alertname="TansuStoreFails",at="last"}', value: 720 }
  - name: the store hangs until 1500 s, which is not the standby's fault
    interval: 15s
    input_series:
      - { series: 'tansu_problems{kind="writes"}', values: 0+0x40 1+0x59 0+0x60 }
      - { series: 'tansu_problem_start_time_seconds{kind="writes",cause="timeout"}', values: _x41 603+0x59 stale }
      - { series: 'tansu_store_errors_total{operation="append"}', values: 0+0x40 1+1.5x59 90+0x60 }
      - { series: 'tansu_store_failures_total{store="log",cause="timeout"}', values: 0+0x40 4+18x59 1075+0x60 }
      - { series: tansu_standby_lag_seconds, values: 1+0x40 15.4+15x59 1+0x60 }
      - { series: tansu_commit_seconds_count, values: 0+33x40 1321+0x59 1340+33x60 }
    promql_expr_test:
      - expr: *spans
        eval_time: 39m
        exp_samples:
          - { labels: '{alertname="TansuStoreFails",at="first"}', value: 675 }
          - { labels: '{alertname="TansuStoreFails",at="last"}', value: 1500 }
          - { labels: '{alertname="TansuProblem",at="first"}', value: 1215 }
          - { labels: '{alertname="TansuProblem",at="last"}', value: 1500 }
  - name: the store throttles half of the requests until 1020 s, so writes continue and replication does not
    interval: 15s
    input_series:
      - { series: 'tansu_problems{kind="writes"}', values: 0+0x40 1+0x27 0+0x90 }
      - { series: 'tansu_problem_start_time_seconds{kind="writes",cause="throttled"}', values: _x41 601+0x27 stale }
      - { series: 'tansu_store_errors_total{operation="append"}', values: 0+0x40 32+31x27 870+0x90 }
      - { series: 'tansu_store_failures_total{store="log",cause="throttled"}', values: 0+0x40 75+77x27 2160+0x90 }
      - { series: tansu_standby_lag_seconds, values: 1+0x40 14.8+15x27 1+0x90 }
      - { series: tansu_commit_seconds_count, values: 0+33x160 }
    promql_expr_test:
      - expr: *spans
        eval_time: 39m
        exp_samples:
          - { labels: '{alertname="TansuStoreFails",at="first"}', value: 675 }
          - { labels: '{alertname="TansuStoreFails",at="last"}', value: 1020 }
          - { labels: '{alertname="TansuStoreThrottled",at="first"}', value: 915 }
          - { labels: '{alertname="TansuStoreThrottled",at="last"}', value: 1020 }
          - { labels: '{alertname="TansuStandbyBehind",at="first"}', value: 975 }
          - { labels: '{alertname="TansuStandbyBehind",at="last"}', value: 1020 }
  - name: the store is full until 900 s
    interval: 15s
    input_series:
      - { series: 'tansu_problems{kind="space"}', values: 0+0x40 1+0x19 0+0x100 }
      - { series: 'tansu_problem_start_time_seconds{kind="space",cause="full"}', values: _x41 601+0x19 stale }
    promql_expr_test:
      - expr: *spans
        eval_time: 39m
        exp_samples:
          - { labels: '{alertname="TansuStoreFails",at="first"}', value: 675 }
          - { labels: '{alertname="TansuStoreFails",at="last"}', value: 900 }
  - name: the standby is unreachable until 1800 s, and the primary too from 1200 s
    interval: 15s
    input_series:
      - { series: tansu_standby_lag_seconds, values: 1+0x40 15.6+15x79 1+0x40 }
      - { series: 'tansu_problem_start_time_seconds{kind="writes",cause="timeout"}', values: _x81 1203+0x39 stale }
      - { series: tansu_commit_seconds_count, values: 0+33x80 2640+0x39 2660+33x40 }
    promql_expr_test:
      - expr: *spans
        eval_time: 39m
        exp_samples:
          - { labels: '{alertname="TansuStandbyBehind",at="first"}', value: 960 }
          - { labels: '{alertname="TansuStandbyBehind",at="last"}', value: 1800 }
  - name: commits are slow until 1320 s, and brokers race until 1620 s
    interval: 15s
    input_series:
      - { series: 'tansu_commit_wait_seconds_bucket{le="1"}', values: 0+33x40 1320+0x47 1353+33x70 }
      - { series: 'tansu_commit_wait_seconds_bucket{le="2.5"}', values: 0+33x160 }
      - { series: 'tansu_commit_wait_seconds_bucket{le="+Inf"}', values: 0+33x160 }
      - { series: tansu_commit_conflicts_total, values: 0+0x40 66+66x67 4488+0x50 }
      - { series: tansu_commit_seconds_count, values: 0+33x160 }
    promql_expr_test:
      - expr: *spans
        eval_time: 39m
        exp_samples:
          - { labels: '{alertname="TansuCommitsSlow",at="first"}', value: 1215 }
          - { labels: '{alertname="TansuCommitsSlow",at="last"}', value: 1365 }
          - { labels: '{alertname="TansuConflicts",at="first"}', value: 1560 }
          - { labels: '{alertname="TansuConflicts",at="last"}', value: 1665 }
  - name: incidents that end a minute before their alerts are due raise none afterwards
    interval: 15s
    input_series:
      - { series: 'tansu_problems{kind="data-store"}', values: 0+0x40 1+0x15 0+0x100 }
      - { series: 'tansu_store_failures_total{store="data",cause="throttled"}', values: 0+0x40 75+77x15 1230+0x100 }
      - { series: 'tansu_commit_wait_seconds_bucket{le="1"}', values: 0+33x40 1320+0x35 1353+33x80 }
      - { series: 'tansu_commit_wait_seconds_bucket{le="2.5"}', values: 0+33x160 }
      - { series: 'tansu_commit_wait_seconds_bucket{le="+Inf"}', values: 0+33x160 }
      - { series: tansu_commit_conflicts_total, values: 0+0x40 66+66x55 3696+0x60 }
      - { series: tansu_commit_seconds_count, values: 0+33x160 }
    promql_expr_test:
      - { expr: *spans, eval_time: 39m, exp_samples: [] }
  - name: one in 200 of 2,000 requests per second fails, even if a release counts them all
    interval: 15s
    input_series:
      - { series: 'tansu_problems{kind="store"}', values: 0+0x160 }
      - { series: 'tansu_problems{kind="writes"}', values: 0+0x160 }
      - { series: 'tansu_store_errors_total{operation="read_records"}', values: 0+150x160 }
      - { series: 'tansu_store_failures_total{store="log",cause="throttled"}', values: 0+50x160 }
      - { series: 'tansu_store_retries_total{cause="throttled"}', values: 0+50x160 }
    promql_expr_test:
      - { expr: *spans, eval_time: 39m, exp_samples: [] }
  - name: brokers are missing or short of memory, and a group is stuck, until 1800 s
    interval: 15s
    input_series:
      - { series: 'up{job="tansu"}', values: 1+0x40 0+0x79 1+0x40 }
      - { series: 'up{job="tansu-metrics"}', values: 1+0x40 stale _x79 1+0x40 }
      - { series: 'kube_deployment_spec_replicas{deployment="tansu"}', values: 3+0x160 }
      - { series: 'kube_deployment_status_replicas_available{deployment="tansu"}', values: 3+0x40 0+0x79 3+0x40 }
      - { series: process_resident_memory_bytes, values: 70+0x40 97+0x79 70+0x40 }
      - { series: tansu_memory_limit_bytes, values: 100+0x160 }
      - { series: 'tansu_state_created{kind="groups",client="job-*"}', values: _x41 900+9x79 stale }
      - { series: 'tansu_group_lag{group="g",topic="t"}', values: 10+0x40 15000+15000x79 10+0x40 }
      - { series: 'tansu_group_lag_seconds{group="g",topic="t"}', values: 4+0x40 15+15x79 4+0x40 }
    promql_expr_test:
      - expr: *spans
        eval_time: 39m
        exp_samples:
          - { labels: '{alertname="TansuDown",at="first"}', value: 675 }
          - { labels: '{alertname="TansuDown",at="last"}', value: 1800 }
          - { labels: '{alertname="TansuNoBrokers",at="first"}', value: 915 }
          - { labels: '{alertname="TansuNoBrokers",at="last"}', value: 1800 }
          - { labels: '{alertname="TansuMemory",at="first"}', value: 1215 }
          - { labels: '{alertname="TansuMemory",at="last"}', value: 1800 }
          - { labels: '{alertname="TansuClientFillsMemory",at="first"}', value: 675 }
          - { labels: '{alertname="TansuClientFillsMemory",at="last"}', value: 1800 }
          - { labels: '{alertname="TansuGroupBehind",at="first"}', value: 1605 }
          - { labels: '{alertname="TansuGroupBehind",at="last"}', value: 1800 }
          - { labels: '{alertname="TansuGroupDelayed",at="first"}', value: 1215 }
          - { labels: '{alertname="TansuGroupDelayed",at="last"}', value: 1800 }
  - name: maintenance stops and a backup is overdue until 6000 s, and one commit's outcome is unknown
    interval: 15s
    input_series:
      - { series: tansu_commit_bytes_sum, values: 0+15000000x440 }
      - { series: tansu_compaction_passes_total, values: 0+1x40 40+0x359 41+1x40 }
      - { series: tansu_backup_timestamp_seconds, values: -93000+0x400 6000+0x40 }
      - { series: tansu_commit_undecidable_total, values: 0+0x40 1+0x400 }
    promql_expr_test:
      - expr: *spans
        eval_time: 109m
        exp_samples:
          - { labels: '{alertname="TansuNothingCompacted",at="first"}', value: 5100 }
          - { labels: '{alertname="TansuNothingCompacted",at="last"}', value: 6000 }
          - { labels: '{alertname="TansuBackupOld",at="first"}', value: 1515 }
          - { labels: '{alertname="TansuBackupOld",at="last"}', value: 6000 }
          # The alert reports a past event, for an hour.
          - { labels: '{alertname="TansuUndecidable",at="first"}', value: 615 }
          - { labels: '{alertname="TansuUndecidable",at="last"}', value: 4200 }
