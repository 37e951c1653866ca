# Alert rules for Prometheus. docs/operations/monitoring.md explains the metrics.
groups:
  - name: tansu
    rules:
      - alert: TansuDown
        expr: up{job="tansu"} == 0
        for: 1m
      - alert: TansuProblem
        expr: max by (job, kind) (tansu_problems) > 0
        for: 10m
        annotations: { summary: "tansu cluster names the problem and its cure" }
      - alert: TansuStoreFails
        expr: sum by (instance) (rate(tansu_store_errors_total[5m])) > 0.1
        for: 5m
        annotations: { summary: "the store refuses or does not answer" }
      - alert: TansuCommitsSlow
        expr: histogram_quantile(0.99, sum by (le, log) (rate(tansu_commit_wait_seconds_bucket[5m]))) > 1
        for: 10m
        annotations: { summary: "records take more than a second until they are durable" }
      - alert: TansuConflicts
        expr: sum by (log) (rate(tansu_commit_conflicts_total[5m])) > 0.5 * sum by (log) (rate(tansu_commit_seconds_count[5m]))
        for: 15m
        annotations: { summary: "most commits are decided twice: brokers have no links, so open port 9096 between them" }
      - alert: TansuUndecidable
        expr: increase(tansu_commit_undecidable_total[1h]) > 0
        annotations: { summary: "a broker was suspended in a commit for longer than the trim grace; producers without idempotence may have duplicates" }
      - alert: TansuGroupBehind
        expr: sum by (group, topic) (tansu_group_lag) > 100000
        for: 15m
      - alert: TansuNothingCompacted
        expr: sum(rate(tansu_commit_bytes_sum[1h])) > 100000 and sum(increase(tansu_compaction_passes_total[1h])) == 0
        annotations: { summary: "no broker merges records: look for errors in the log" }
      - alert: TansuMemory
        expr: process_resident_memory_bytes{job="tansu"} > 0.95 * 268435456   # of 256 MiB
        for: 10m
      - alert: TansuClientFillsMemory
        expr: sum by (job, kind, client, user) (tansu_state_created) > 0
        for: 1m
        annotations: { summary: "memory is nearly full, and client {{ $labels.client }} of {{ $labels.user }} has created {{ $value }} {{ $labels.kind }}" }
