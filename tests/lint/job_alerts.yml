# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Tests the rules for scheduled jobs with `promtool test rules`, minute by minute. The clock begins
# at 0, "Vx3" is four samples, and "stale" is the first scrape without the series. The alerts are
# checked by the number of minutes for which they have fired. job_alerts_days.yml has longer times.
rule_files: [../../conf/rlockd.rules.yml]
evaluation_interval: 1m
tests:
  - name: an alert fires two minutes after the limit, once for all daemons, until a success
    interval: 1m
    input_series:
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="late"}', values: 1x19 1200x9}
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="b", key="late"}', values: 1x20 1200x8}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="late"}', values: 600x29}
      - {series: 'rlockd_job_overdue_after_seconds{instance="b", key="late"}', values: 600x29}
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="never"}', values: 0x29}
      - {series: 'rlockd_job_first_request_timestamp_seconds{instance="a", key="never"}', values: 1x29}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="never"}', values: 600x29}
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="just"}', values: 1x12 780x9 1380x6}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="just"}', values: 600x29}
    alert_rule_test:
      - {alertname: RlockdJobOverdue, eval_time: 12m, exp_alerts: []}
      - alertname: RlockdJobOverdue
        eval_time: 20m
        exp_alerts:
          - exp_labels: {key: never, severity: critical}
            exp_annotations: {summary: "the job never has not succeeded for 19m 59s; `rlock jobs` shows its last run"}
    promql_expr_test:
      - expr: &minutes sum by (alertname, fleet, key) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="RlockdJobOverdue", key="late"}', value: 7} # minutes 13 to 19
          - {labels: '{alertname="RlockdJobOverdue", key="never"}', value: 17}

  - name: a changed limit applies, whether it is longer or shorter
    interval: 1m
    input_series:
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="raised"}', values: 1x29}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="raised"}', values: 600x14 3600x4 stale}
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="lowered"}', values: 1x29}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="lowered"}', values: 3600x14 600x4 stale}
    promql_expr_test:
      - expr: *minutes
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="RlockdJobOverdue", key="raised"}', value: 2}
          - {labels: '{alertname="RlockdJobOverdue", key="lowered"}', value: 13}

  # Both records are lost at minute 5. A request that gets no lock creates "renewed" again.
  - name: a lost record neither delays nor ends an alert
    interval: 1m
    input_series:
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="lost"}', values: 1x4 stale}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="lost"}', values: 600x4 stale}
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="renewed"}', values: 0x4 stale _x3 0x20}
      - {series: 'rlockd_job_first_request_timestamp_seconds{instance="a", key="renewed"}', values: 1x4 stale _x3 540x20}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="renewed"}', values: 600x4 stale _x3 600x20}
      - {series: 'rlockd_job_failure_timestamp_seconds{instance="a", key="renewed"}', values: 0 50x3 stale _x3 0x20}
    promql_expr_test:
      - expr: *minutes
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="RlockdJobOverdue", key="lost"}', value: 17}
          - {labels: '{alertname="RlockdJobOverdue", key="renewed"}', value: 17}
          - {labels: '{alertname="RlockdJobFailed", key="renewed"}', value: 27}

  # After an outage from minute 15 to 19, a host writes back its own runs, which are not the last.
  - name: an older record neither causes nor ends an alert
    interval: 1m
    input_series:
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="good"}', values: 1x13 840 stale _x4 1x9}
      - {series: 'rlockd_job_failure_timestamp_seconds{instance="a", key="good"}', values: 0x14 stale _x4 830x9}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="good"}', values: 900x14 stale _x4 900x9}
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="bad"}', values: 1x14 stale _x4 1x9}
      - {series: 'rlockd_job_failure_timestamp_seconds{instance="a", key="bad"}', values: 0x13 830 stale _x4 0x9}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="bad"}', values: 3600x14 stale _x4 3600x9}
    promql_expr_test:
      - expr: *minutes
        eval_time: 29m
        exp_samples: [{labels: '{alertname="RlockdJobFailed", key="bad"}', value: 14}]

  # Both fail at minute 1. A standby starts at minute 3 or 4, and succeeds at minute 20.
  - name: a standby has two minutes to start
    interval: 1m
    input_series:
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="prompt"}', values: 1x19 1200x9}
      - {series: 'rlockd_job_failure_timestamp_seconds{instance="a", key="prompt"}', values: 0 60 60 0x26}
      - {series: 'rlockd_job_running{instance="a", key="prompt"}', values: 1 0 0 1x16 0x9}
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="slow"}', values: 1x19 1200x9}
      - {series: 'rlockd_job_failure_timestamp_seconds{instance="a", key="slow"}', values: 0 60 60 60 0x25}
      - {series: 'rlockd_job_running{instance="a", key="slow"}', values: 1 0 0 0 1x15 0x9}
    promql_expr_test:
      - expr: *minutes
        eval_time: 29m
        exp_samples: [{labels: '{alertname="RlockdJobFailed", key="slow"}', value: 1}]

  # Both are forgotten at minute 15, and Redis loses that at minute 17. "reused" is requested again
  # before the next scrape; the host that has forgotten it writes that back at minute 20.
  - name: forgetting cancels the earlier events, and no later ones
    interval: 1m
    input_series:
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="retired"}', values: 1x14 stale}
      - {series: 'rlockd_job_failure_timestamp_seconds{instance="a", key="retired"}', values: 0x9 600x4 stale}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="retired"}', values: 600x14 stale}
      - {series: 'rlockd_job_forgotten_timestamp_seconds{instance="a", key="retired"}', values: _x15 890 890 stale}
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", key="reused"}', values: 1x14 0 0 stale}
      - {series: 'rlockd_job_first_request_timestamp_seconds{instance="a", key="reused"}', values: 1x14 895 895 stale}
      - {series: 'rlockd_job_failure_timestamp_seconds{instance="a", key="reused"}', values: 0x9 600x4 0 0 stale}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", key="reused"}', values: 600x16 stale}
      - {series: 'rlockd_job_forgotten_timestamp_seconds{instance="a", key="reused"}', values: _x15 890 890 stale _x2 890x9}
    promql_expr_test:
      - expr: *minutes
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="RlockdJobOverdue", key="retired"}', value: 2}
          - {labels: '{alertname="RlockdJobFailed", key="retired"}', value: 3}
          - {labels: '{alertname="RlockdJobOverdue", key="reused"}', value: 5} # minutes 13, 14, and 27 to 29
          - {labels: '{alertname="RlockdJobFailed", key="reused"}', value: 3}

  - name: fleets are kept apart
    interval: 1m
    input_series:
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="a", fleet="bad", key="k"}', values: 1x29}
      - {series: 'rlockd_job_failure_timestamp_seconds{instance="a", fleet="bad", key="k"}', values: 0 50x28}
      - {series: 'rlockd_job_overdue_after_seconds{instance="a", fleet="bad", key="k"}', values: 600x29}
      - {series: 'rlockd_job_last_success_timestamp_seconds{instance="b", fleet="good", key="k"}', values: 1+60x29}
      - {series: 'rlockd_job_running{instance="b", fleet="good", key="k"}', values: 1x29}
      - {series: 'rlockd_job_overdue_after_seconds{instance="b", fleet="good", key="k"}', values: 3600x29}
      - {series: 'rlockd_job_forgotten_timestamp_seconds{instance="c", fleet="other", key="k"}', values: _ 55x28}
    promql_expr_test:
      - expr: *minutes
        eval_time: 29m
        exp_samples:
          - {labels: '{alertname="RlockdJobOverdue", fleet="bad", key="k"}', value: 17}
          - {labels: '{alertname="RlockdJobFailed", fleet="bad", key="k"}', value: 27}
