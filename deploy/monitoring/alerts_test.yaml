# A check without exp_alerts expects silence.
rule_files: [alerts.yaml]
evaluation_interval: 30s
tests:
  - name: one of three nodes fails, and later no other leads
    interval: 1m
    input_series:
      - {series: 'up{job="quiesce",cluster="a",instance="n1"}', values: '1x20'}
      - {series: 'up{job="quiesce",cluster="a",instance="n2"}', values: '1x20'}
      - {series: 'up{job="quiesce",cluster="a",instance="n3"}', values: '1 1 0x18'}
      - {series: 'quiesce_leader{job="quiesce",cluster="a",instance="n1"}', values: '1x9 0x10'}
      - {series: 'quiesce_leader{job="quiesce",cluster="a",instance="n2"}', values: '0x20'}
      - {series: 'quiesce_failure_tolerance{job="quiesce",cluster="a",instance="n1"}', values: '1 1 0x7 stale'}
    alert_rule_test:
      - {eval_time: 2m30s, alertname: QuiesceNodeDown}
      - eval_time: 3m
        alertname: QuiesceNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: quiesce, cluster: a, instance: n3}
            exp_annotations:
              summary: "Node n3 cannot be scraped."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescenodedown
      - {eval_time: 6m, alertname: QuiesceNextFailureIsAnOutage}
      - eval_time: 7m
        alertname: QuiesceNextFailureIsAnOutage
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a}
            exp_annotations:
              summary: "The next node that fails stops all writes."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescenextfailureisanoutage
      - {eval_time: 9m, alertname: QuiesceNoLeader}
      - eval_time: 11m
        alertname: QuiesceNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a}
            exp_annotations:
              summary: "No node is known to lead: locks, rollouts and cache updates stand still."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescenoleader
  - name: all nodes of one cluster are away, and the other cluster has one node by design
    interval: 1m
    input_series:
      - {series: 'up{job="quiesce",cluster="a",instance="n1"}', values: '0x10'}
      - {series: 'up{job="quiesce",cluster="b",instance="n1"}', values: '1x10'}
      - {series: 'quiesce_leader{job="quiesce",cluster="b",instance="n1"}', values: '1x10'}
      - {series: 'quiesce_failure_tolerance{job="quiesce",cluster="b",instance="n1"}', values: '0x10'}
    alert_rule_test:
      - eval_time: 9m
        alertname: QuiesceNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a}
            exp_annotations:
              summary: "No node is known to lead: locks, rollouts and cache updates stand still."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescenoleader
      - {eval_time: 9m, alertname: QuiesceNextFailureIsAnOutage}
  - name: nothing is scraped
    interval: 1m
    alert_rule_test:
      - eval_time: 1m
        alertname: QuiesceNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: quiesce}
            exp_annotations:
              summary: "No node is known to lead: locks, rollouts and cache updates stand still."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescenoleader
  - name: slow commits
    interval: 1m
    input_series:
      - {series: 'quiesce_raft_commit_seconds_bucket{job="quiesce",cluster="a",instance="n1",le="0.256"}', values: '0+100x20 2090+90x20'}
      - {series: 'quiesce_raft_commit_seconds_bucket{job="quiesce",cluster="a",instance="n1",le="0.512"}', values: '0+100x41'}
      - {series: 'quiesce_raft_commit_seconds_bucket{job="quiesce",cluster="a",instance="n1",le="+Inf"}', values: '0+100x41'}
    alert_rule_test:
      - {eval_time: 20m, alertname: QuiesceCommitsAreSlow}
      - eval_time: 35m
        alertname: QuiesceCommitsAreSlow
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "More than one write in a hundred takes over a quarter of a second."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescecommitsareslow
  - name: requests fail, and probes do not count
    interval: 1m
    input_series:
      - {series: 'quiesce_http_requests_total{job="quiesce",cluster="a",instance="n1",class="2xx",route="/v1/locks"}', values: '0+90x30'}
      - {series: 'quiesce_http_requests_total{job="quiesce",cluster="a",instance="n1",class="5xx",route="/v1/locks"}', values: '0x10 10+10x19'}
      - {series: 'quiesce_http_requests_total{job="quiesce",cluster="a",instance="n1",class="5xx",route="/readyz"}', values: '0+50x30'}
    alert_rule_test:
      - {eval_time: 10m, alertname: QuiesceRequestsFail}
      - eval_time: 25m
        alertname: QuiesceRequestsFail
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "10% of the requests to Quiesce fail."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescerequestsfail
  - name: a limit is reported once, although each node exports it
    interval: 1m
    input_series:
      - {series: 'quiesce_limit_used_ratio{job="quiesce",cluster="a",instance="n1",limit="locks"}', values: '0.3x9 0.45x10'}
      - {series: 'quiesce_limit_used_ratio{job="quiesce",cluster="a",instance="n2",limit="locks"}', values: '0.3x9 0.45x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: QuiesceLimitIsNear}
      - eval_time: 15m
        alertname: QuiesceLimitIsNear
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, limit: locks}
            exp_annotations:
              summary: "The state uses 45% of its limit on locks."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescelimitisnear
  - name: the newest backup counts
    interval: 1m
    input_series:
      - {series: 'quiesce_backup_age_seconds{job="quiesce",cluster="a",instance="n1"}', values: '200000x30'}
      - {series: 'quiesce_backup_age_seconds{job="quiesce",cluster="a",instance="n2"}', values: '86400x14 97200x15'}
      - {series: 'quiesce_backup_interval_seconds{job="quiesce",cluster="a",instance="n2"}', values: '43200x30'}
    alert_rule_test:
      - {eval_time: 14m, alertname: QuiesceBackupIsOld}
      - eval_time: 25m
        alertname: QuiesceBackupIsOld
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a}
            exp_annotations:
              summary: "No node has written a backup for 1d 3h 0m 0s."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescebackupisold
  - name: a long rollout, which then stands still
    interval: 1m
    input_series:
      - {series: 'quiesce_service_instances_missing{job="quiesce",cluster="a",instance="n1",service="web"}', values: '1x50'}
      - {series: 'quiesce_drain_grants_total{job="quiesce",cluster="a",instance="n1",service="web"}', values: '0+1x20 20x29'}
    alert_rule_test:
      - {eval_time: 20m, alertname: QuiesceInstancesAreMissing}
      - eval_time: 45m
        alertname: QuiesceInstancesAreMissing
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, service: web}
            exp_annotations:
              summary: "Instances of web are missing: 1."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiesceinstancesaremissing
  - name: changes wait in MySQL, and later events of a cache without a relay
    interval: 1m
    input_series:
      - {series: 'quiesce_cache_current_age_seconds{job="quiesce",cluster="a",instance="n1",mapping="orders"}', values: '1x9 120x9 1x10'}
      - {series: 'quiesce_outbox_mapping_lag_seconds{job="quiesce",cluster="a",instance="n1",mapping="users"}', values: '0x19 180x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: QuiesceCacheIsBehind}
      - eval_time: 15m
        alertname: QuiesceCacheIsBehind
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, mapping: orders}
            exp_annotations:
              summary: "Changes of orders have waited for 2m 0s."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescecacheisbehind
      - eval_time: 25m
        alertname: QuiesceCacheIsBehind
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, mapping: users}
            exp_annotations:
              summary: "Changes of users have waited for 3m 0s."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescecacheisbehind
  - name: a cache goes from one doubtful state to another
    interval: 1m
    input_series:
      - {series: 'quiesce_cache_state{job="quiesce",cluster="a",instance="n1",mapping="orders",state="in_step"}', values: '1x19 0x20'}
      - {series: 'quiesce_cache_state{job="quiesce",cluster="a",instance="n1",mapping="orders",state="repairing"}', values: '0x19 1x9 0x10'}
      - {series: 'quiesce_cache_state{job="quiesce",cluster="a",instance="n1",mapping="orders",state="different"}', values: '0x29 1x10'}
    alert_rule_test:
      - {eval_time: 19m, alertname: QuiesceCacheMayBeWrong}
      - {eval_time: 34m, alertname: QuiesceCacheMayBeWrong}
      - eval_time: 35m
        alertname: QuiesceCacheMayBeWrong
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, mapping: orders}
            exp_annotations:
              summary: "Cache orders differs from its table, or nothing shows that it is right."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescecachemaybewrong
  - name: a job succeeds on two instances in turn, which restart afterwards, and then misses a run
    interval: 1h
    input_series:
      - {series: 'quiesce_app_job_last_success_timestamp_seconds{job="shop",instance="a",name="report"}', values: '0 0 7200 7200 0x56'}
      - {series: 'quiesce_app_job_last_success_timestamp_seconds{job="shop",instance="b",name="report"}', values: '0x25 93600 0x33'}
    alert_rule_test:
      - {eval_time: 27h, alertname: QuiesceJobIsOverdue}
      - {eval_time: 51h, alertname: QuiesceJobIsOverdue}
      - eval_time: 53h
        alertname: QuiesceJobIsOverdue
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, name: report}
            exp_annotations:
              summary: "The job report has not succeeded for more than 26 hours."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescejobisoverdue
  - name: a new job never succeeds, and is removed
    interval: 1h
    input_series:
      - {series: 'quiesce_app_job_last_success_timestamp_seconds{job="shop",instance="a",name="report"}', values: '_x10 0x30'}
    alert_rule_test:
      - {eval_time: 35h, alertname: QuiesceJobIsOverdue}
      - eval_time: 37h
        alertname: QuiesceJobIsOverdue
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, name: report}
            exp_annotations:
              summary: "The job report has not succeeded for more than 26 hours."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescejobisoverdue
      - {eval_time: 42h, alertname: QuiesceJobIsOverdue}
  - name: a machine is restarted once, and later a program keeps panicking until it is fixed
    interval: 1m
    input_series:
      - {series: 'quiesce_instances_lost_total{job="quiesce",cluster="a",instance="n1",service="web"}', values: '0 8x8 11+3x4 23x5'}
      - {series: 'quiesce_service_crash_loop{job="quiesce",cluster="a",instance="n1",service="web"}', values: '0x9 1x4 0x5'}
    alert_rule_test:
      - {eval_time: 9m, alertname: QuiesceInstancesKeepDying}
      - eval_time: 12m
        alertname: QuiesceInstancesKeepDying
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, service: web}
            exp_annotations:
              summary: "Instances of web die again and again."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiesceinstanceskeepdying
      - {eval_time: 16m, alertname: QuiesceInstancesKeepDying}
  - name: a service fails its requests for some minutes, which only the leader knows
    interval: 1m
    input_series:
      - {series: 'quiesce_service_outage{job="quiesce",cluster="a",instance="n1",service="web"}', values: '0x9 1x4 0x5'}
      - {series: 'quiesce_service_outage{job="quiesce",cluster="a",instance="n2",service="web"}', values: '0x20'}
    alert_rule_test:
      - {eval_time: 9m, alertname: QuiesceServiceFailsRequests}
      - eval_time: 12m
        alertname: QuiesceServiceFailsRequests
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, service: web}
            exp_annotations:
              summary: "web answers most requests with a server error."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiesceservicefailsrequests
      - {eval_time: 16m, alertname: QuiesceServiceFailsRequests}
  - name: a typed cache is stale for some minutes
    interval: 1m
    input_series:
      - {series: 'quiesce_service_stale_values{job="quiesce",cluster="a",instance="n1",service="web",template="user:{id}"}', values: '_x9 4x4 stale'}
    alert_rule_test:
      - {eval_time: 8m, alertname: QuiesceServiceReadsStaleValues}
      - eval_time: 12m
        alertname: QuiesceServiceReadsStaleValues
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, service: web, template: "user:{id}"}
            exp_annotations:
              summary: "web keeps finding stale values under user:{id}."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiesceservicereadsstalevalues
      - {eval_time: 16m, alertname: QuiesceServiceReadsStaleValues}
  - name: a backup runs all the time, and for some minutes another transaction has waiters
    interval: 1m
    input_series:
      - {series: 'quiesce_transactions_long{job="quiesce",cluster="a",instance="n1",source="main"}', values: '1x9 2x4 1x5'}
      - {series: 'quiesce_transactions_waiters{job="quiesce",cluster="a",instance="n1",source="main"}', values: '0x9 7x4 0x5'}
    alert_rule_test:
      - {eval_time: 9m, alertname: QuiesceTransactionBlocksOthers}
      - eval_time: 12m
        alertname: QuiesceTransactionBlocksOthers
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, source: main}
            exp_annotations:
              summary: "Sessions wait for a lock in main: 7."
              runbook_url: https://github.com/quiescehq/quiesce/blob/main/docs/monitoring.md#quiescetransactionblocksothers
      - {eval_time: 16m, alertname: QuiesceTransactionBlocksOthers}
