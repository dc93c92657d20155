# Every node exports the replicated state, so the rules take the maximum, not the sum. Test changes with: promtool test rules alerts_test.yaml
groups:
  - name: quiesce
    rules:
      - alert: QuiesceNoLeader
        expr: max by (cluster) (quiesce_leader) == 0 or max by (cluster) (up{job="quiesce"}) == 0 or absent(up{job="quiesce"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node is known to lead: locks, rollouts and cache updates stand still."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescenoleader
      - alert: QuiesceNextFailureIsAnOutage
        expr: max by (cluster) (quiesce_failure_tolerance) == 0 and count by (cluster) (up{job="quiesce"}) > 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The next node that fails stops all writes."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescenextfailureisanoutage
      - alert: QuiesceNodeDown
        expr: up{job="quiesce"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} cannot be scraped."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescenodedown
      - alert: QuiesceCommitsAreSlow
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(quiesce_raft_commit_seconds_bucket[5m]))) > 0.256
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than one write in a hundred takes over a quarter of a second."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescecommitsareslow
      - alert: QuiesceRequestsFail
        expr: |
          sum by (cluster) (rate(quiesce_http_requests_total{class="5xx",route!="/readyz"}[5m]))
            / sum by (cluster) (rate(quiesce_http_requests_total{route!~"/(readyz|healthz|metrics)"}[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to Quiesce fail."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescerequestsfail
      - alert: QuiesceLimitIsNear # One access token is refused at 0.5.
        expr: max by (cluster, limit) (quiesce_limit_used_ratio) > 0.4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The state uses {{ $value | humanizePercentage }} of its limit on {{ $labels.limit }}."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescelimitisnear
      - alert: QuiesceBackupIsOld
        expr: min by (cluster) (quiesce_backup_age_seconds) > 2 * min by (cluster) (quiesce_backup_interval_seconds)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No node has written a backup for {{ $value | humanizeDuration }}."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescebackupisold
      - alert: QuiesceInstancesAreMissing # Not while a rollout advances.
        expr: |
          max by (cluster, service) (quiesce_service_instances_missing) > 0
            unless max by (cluster, service) (increase(quiesce_drain_grants_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Instances of {{ $labels.service }} are missing: {{ $value }}."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiesceinstancesaremissing
      - alert: QuiesceInstancesKeepDying
        expr: max by (cluster, service) (quiesce_service_crash_loop) == 1
        labels: {severity: warning}
        annotations:
          summary: "Instances of {{ $labels.service }} die again and again."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiesceinstanceskeepdying
      - alert: QuiesceServiceFailsRequests
        expr: max by (cluster, service) (quiesce_service_outage) == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} answers most requests with a server error."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiesceservicefailsrequests
      - alert: QuiesceServiceReadsStaleValues
        expr: max by (cluster, service, template) (quiesce_service_stale_values) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} keeps finding stale values under {{ $labels.template }}."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiesceservicereadsstalevalues
      - alert: QuiesceTransactionBlocksOthers
        expr: max by (cluster, source) (quiesce_transactions_waiters) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Sessions wait for a lock in {{ $labels.source }}: {{ $value }}."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescetransactionblocksothers
      - alert: QuiesceCacheIsBehind
        expr: |
          max by (cluster, mapping) (quiesce_cache_current_age_seconds) > 60
            or max by (cluster, mapping) (quiesce_outbox_mapping_lag_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Changes of {{ $labels.mapping }} have waited for {{ $value | humanizeDuration }}."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescecacheisbehind
      - alert: QuiesceCacheMayBeWrong
        expr: max by (cluster, mapping) (quiesce_cache_state{state=~"different|unknown|repairing"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Cache {{ $labels.mapping }} differs from its table, or nothing shows that it is right."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescecachemaybewrong
      - alert: QuiesceJobIsOverdue # For daily jobs. An instance forgets its successes when it restarts, and a new job has had none.
        expr: |
          time() - max by (cluster, job, name) (max_over_time(quiesce_app_job_last_success_timestamp_seconds[26h])) > 26 * 3600
            and max by (cluster, job, name) (max_over_time(quiesce_app_job_last_success_timestamp_seconds[1h] offset 26h))
            and max by (cluster, job, name) (quiesce_app_job_last_success_timestamp_seconds)
        labels: {severity: warning}
        annotations:
          summary: "The job {{ $labels.name }} has not succeeded for more than 26 hours."
          runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescejobisoverdue
