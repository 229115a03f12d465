# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Like job_alerts.yml, but for weeks. The rules are evaluated only every 20 hours, as if Prometheus
# were down in between, and the alerts are checked by the number of evaluations at which they fire.
rule_files: [../../conf/rlockd.rules.yml]
evaluation_interval: 20h
tests:
  # The limit of a week has passed at step 9.
  - name: a lost record is remembered for any time
    interval: 20h
    input_series:
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="weekly"}', values: 1 1 stale}
      - {series: 'rlockd_job_failure_timestamp_seconds{instance="a", key="weekly"}', values: 0 70000 stale}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="weekly"}', values: 604800 604800 stale}
    promql_expr_test:
      - expr: &steps sum by (alertname, key) (count_over_time(ALERTS{alertstate="firing"}[100d]))
        eval_time: 2000h
        exp_samples:
          - {labels: '{alertname="RlockdJobOverdue", key="weekly"}', value: 91}
          - {labels: '{alertname="RlockdJobFailed", key="weekly"}', value: 99}

  # Both are lost at step 2, and forgotten just before step 5. "reused" is requested again at step
  # 30, with a limit of 50 hours, and never runs.
  - name: a forgotten job does not come back, and its key can be used again
    interval: 20h
    input_series:
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="retired"}', values: 1 1 stale}
      - {series: 'rlockd_job_failure_timestamp_seconds{instance="a", key="retired"}', values: 0 70000 stale}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="retired"}', values: 93600 93600 stale}
      - {series: 'rlockd_job_forgotten_timestamp_seconds{instance="a", key="retired"}', values: _x5 359000x8 stale}
      - {series: 'rlockd_job_first_request_timestamp_seconds{instance="a", key="reused"}', values: 1 1 stale _x27 2160000x10}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="reused"}', values: 93600 93600 stale _x27 180000x10}
      - {series: 'rlockd_job_forgotten_timestamp_seconds{instance="a", key="reused"}', values: _x5 359000x8 stale}
    promql_expr_test:
      - expr: *steps
        eval_time: 800h
        exp_samples:
          - {labels: '{alertname="RlockdJobOverdue", key="retired"}', value: 2} # steps 3 and 4
          - {labels: '{alertname="RlockdJobFailed", key="retired"}', value: 3}
          - {labels: '{alertname="RlockdJobOverdue", key="reused"}', value: 9} # and steps 34 to 40
      - expr: count by (key) ({__name__=~"key:.*"})
        eval_time: 800h
        exp_samples: [{labels: '{key="reused"}', value: 2}]
