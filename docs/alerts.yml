# Alert rules for Prometheus. docs/operations/monitoring.md explains the metrics.
# Each runbook_url is relative to the repository: prefix it with the address at which your team reads the docs.
# The labels cluster, namespace, job and app keep clusters apart. A target needs only one of them.
# A rate stays high for its whole range after an incident, so each is paired with a condition that ends sooner.
groups:
  - name: tansu
    rules:
      - alert: TansuDown
        # The Helm chart's jobs end in -metrics. Under any other name, a broker is known by its earlier scrapes.
        expr: >-
          up{job=~"tansu|.*tansu.*-metrics"} == 0
          or (up == 0 and last_over_time(tansu_memory_limit_bytes[1d]))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Broker {{ $labels.instance }} is not responding to scrapes"
          runbook_url: docs/operations/runbook.md#diagnose-a-lost-broker
      - alert: TansuNoBrokers
        # A Pending pod has no address, so it is no target, and TansuDown cannot fire. The Helm chart's job is named
        # after its Deployment, for which kube-state-metrics tells an outage from a deliberate scale to zero.
        expr: >-
          group by (cluster, namespace, job) (
            label_replace(
              kube_deployment_spec_replicas{deployment=~".*tansu.*"} > 0
              and kube_deployment_status_replicas_available == 0,
              "job", "$1-metrics", "deployment", "(.*)"))
          unless on (cluster, namespace, job) up
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Job {{ $labels.job }} has no broker left to scrape; check for Pending pods"
          runbook_url: docs/operations/runbook.md#diagnose-a-lost-broker
      - alert: TansuProblem
        expr: max by (cluster, namespace, job, app, kind) (tansu_problems) > 0
        for: 10m
        labels:
          severity: >-
            {{ if match "^(store|writes|space|data-store|damage|lifecycle)$" $labels.kind -}}
            critical{{ else }}warning{{ end }}
        annotations:
          summary: "The cluster has a {{ $labels.kind }} problem; run tansu cluster for its cause and remedy"
          runbook_url: docs/operations/runbook.md#check-cluster-health
      - alert: TansuStoreFails
        # The broker's verdict ignores isolated errors at any request rate, and covers a store that only hangs.
        expr: >-
          group by (cluster, namespace, job, app, instance) (
            tansu_problems{kind=~"store|writes"} > 0
            or tansu_problem_start_time_seconds{kind="space", cause="full"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Storage requests from {{ $labels.instance }} are failing"
          runbook_url: docs/operations/runbook.md#diagnose-storage-failures
      - alert: TansuStoreThrottled
        expr: >-
          sum by (cluster, namespace, job, app, store) (rate(tansu_store_failures_total{cause="throttled"}[3m])) > 0.1
          and on (cluster, namespace, job, app) tansu_problems{kind=~"store|writes|data-store"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.store }} store is throttling requests"
          runbook_url: docs/operations/runbook.md#diagnose-s3-throttling
      - alert: TansuCommitsSlow
        expr: >-
          histogram_quantile(0.99,
            sum by (cluster, namespace, job, app, le, log) (rate(tansu_commit_wait_seconds_bucket[3m]))) > 1
          unless histogram_quantile(0.99,
            sum by (cluster, namespace, job, app, le, log) (rate(tansu_commit_wait_seconds_bucket[1m]))) <= 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 commit latency of {{ $labels.log }} is above one second"
          runbook_url: docs/operations/runbook.md#diagnose-slow-commits
      - alert: TansuConflicts
        expr: >-
          sum by (cluster, namespace, job, app, log) (rate(tansu_commit_conflicts_total[3m]))
          > 0.5 * sum by (cluster, namespace, job, app, log) (rate(tansu_commit_seconds_count[3m]))
          unless sum by (cluster, namespace, job, app, log) (rate(tansu_commit_conflicts_total[1m])) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Brokers are racing to write {{ $labels.log }}; check the inter-broker port (9096)"
          runbook_url: docs/operations/runbook.md#diagnose-slow-commits
      - alert: TansuUndecidable
        expr: increase(tansu_commit_undecidable_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The outcome of a commit is unknown; non-idempotent producers may have written duplicates"
          runbook_url: docs/operations/runbook.md#check-for-duplicates
      - alert: TansuGroupBehind
        expr: max by (cluster, namespace, job, app, group, topic) (tansu_group_lag) > 100000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} has a lag of {{ $value }} on {{ $labels.topic }}"
          runbook_url: docs/operations/runbook.md#diagnose-consumer-lag
      - alert: TansuGroupDelayed
        # The last value bridges a restart, and the scrapes at which the broker has yet to find the unread record.
        expr: >-
          (max by (cluster, namespace, job, app, group, topic) (tansu_group_lag_seconds)
          or max by (cluster, namespace, job, app, group, topic) (last_over_time(tansu_group_lag_seconds[3m]))) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}"
          runbook_url: docs/operations/runbook.md#unblock-a-stuck-consumer
      - alert: TansuGroupLosesRecords
        # The last value bridges a restart of the broker or the consumer.
        expr: max by (cluster, namespace, job, app, group, topic) (last_over_time(tansu_group_expired_records[3m])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Up to {{ $value }} records of {{ $labels.topic }} expired before {{ $labels.group }} read them"
          runbook_url: docs/operations/runbook.md#records-that-expire-unread
      - alert: TansuNothingCompacted
        expr: >-
          sum by (cluster, namespace, job, app) (rate(tansu_commit_bytes_sum[1h])) > 100000
          and sum by (cluster, namespace, job, app) (increase(tansu_compaction_passes_total[1h])) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "No maintenance run has completed for an hour"
          runbook_url: docs/operations/runbook.md#diagnose-stalled-maintenance
      - alert: TansuMemory
        expr: process_resident_memory_bytes > 0.95 * tansu_memory_limit_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} is close to its memory limit"
          runbook_url: docs/operations/runbook.md#diagnose-memory-pressure
      - alert: TansuClientFillsMemory
        expr: sum by (cluster, namespace, job, app, kind, client, user) (tansu_state_created) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Memory is nearly full, and client {{ $labels.client }} of {{ $labels.user }} has created {{ $value }} {{ $labels.kind }}"
          runbook_url: docs/operations/runbook.md#diagnose-memory-pressure
      - alert: TansuStandbyBehind
        # The lag also grows while the primary accepts no writes, but a failover loses nothing of that time.
        expr: >-
          max by (cluster, namespace, job, app) (tansu_standby_lag_seconds) > 60
          unless (
            max by (cluster, namespace, job, app) (tansu_standby_lag_seconds)
            < 60 + time() - min by (cluster, namespace, job, app) (tansu_problem_start_time_seconds{kind="writes"})
            and sum by (cluster, namespace, job, app) (rate(tansu_commit_seconds_count[3m])) == 0)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A failover would lose at least the last {{ $value | humanizeDuration }} of writes"
          runbook_url: docs/operations/runbook.md#check-the-standby-and-backups
      - alert: TansuBackupOld
        # The range keeps the alert working for a week after a failover, when no backup is on record.
        expr: time() - max by (cluster, namespace, job, app) (max_over_time(tansu_backup_timestamp_seconds[7d])) > 26 * 3600
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The last backup is {{ $value | humanizeDuration }} old"
          runbook_url: docs/operations/runbook.md#check-the-standby-and-backups
