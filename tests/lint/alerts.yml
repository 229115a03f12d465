# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Tests conf/rlockd.rules.yml with `promtool test rules`. In each test the instance "bad" is in the
# state that rlockd-metrics(7) describes for the alert, and "good" is just short of it. Most tests
# read the metrics once a minute, which is the default of Prometheus.
rule_files: [../../conf/rlockd.rules.yml]
evaluation_interval: 15s
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="rlockd", instance="bad"}', values: 1 0x11}
      - {series: 'up{job="rlockd", instance="good"}', values: 1 1 0x8 1}
      - {series: 'up{job="rlockd", instance="steady"}', values: 1x12}
      - {series: 'up{job="other", instance="good"}', values: 0x12}
    promql_expr_test:
      - expr: &firing count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m30s
        exp_samples: [{labels: '{alertname="RlockdDown", instance="bad"}', value: 1}]

  # Three hosts of a fleet, or all of them, are more than a rolling reboot.
  - interval: 1m
    input_series:
      - {series: 'up{job="rlockd", fleet="three", instance="a"}', values: 1 0 0}
      - {series: 'up{job="rlockd", fleet="three", instance="b"}', values: 1 0 0}
      - {series: 'up{job="rlockd", fleet="three", instance="c"}', values: 1 0 0}
      - {series: 'up{job="rlockd", fleet="three", instance="d"}', values: 1 1 1}
      - {series: 'up{job="rlockd", fleet="all", instance="e"}', values: 1 0 0}
      - {series: 'up{job="rlockd", fleet="two", instance="f"}', values: 1 0 0}
      - {series: 'up{job="rlockd", fleet="two", instance="g"}', values: 1 0 0}
      - {series: 'up{job="rlockd", fleet="two", instance="h"}', values: 1 1 1}
      - {series: 'up{job="rlockd", fleet="brief", instance="i"}', values: 1 0 1}
    promql_expr_test:
      - expr: count by (fleet) (ALERTS{alertname="RlockdDown", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{fleet="three"}', value: 3}, {labels: '{fleet="all"}', value: 1}]

  # An outage of a minute, and a failover under default Sentinels.
  - interval: 5s
    input_series:
      - {series: 'rlockd_redis_up{instance="bad"}', values: 1 0x11}
      - {series: 'rlockd_redis_up{instance="good"}', values: 1x2 0x6 1x2}
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 1m
        exp_samples: [{labels: '{alertname="RlockdRedisDown", instance="bad"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'rlockd_redis_refusing{instance="bad", reason="memory"}', values: 0 1 1 1}
      - {series: 'rlockd_redis_refusing{instance="good", reason="memory"}', values: 0 0 1 1}
      - {series: 'rlockd_redis_refusing{instance="good", reason="disk"}', values: 0 0 0 0}
    promql_expr_test:
      - expr: count by (alertname, instance, reason) (ALERTS{alertstate="firing"})
        eval_time: 45s
        exp_samples: [{labels: '{alertname="RlockdRedisRefuses", instance="bad", reason="memory"}', value: 1}]

  - interval: 15s
    input_series:
      - {series: 'rlockd_redis_unsafe{instance="bad", reason="eviction"}', values: 0 1x4}
      - {series: 'rlockd_redis_unsafe{instance="good", reason="eviction"}', values: 0 0 1x3}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m15s
        exp_samples: [{labels: '{alertname="RlockdRedisUnsafe", instance="bad"}', value: 1}]

  # Only the job "split" does not share its locks. In "rolling", each scrape of the host a misses a daemon that is
  # back for its own scrape. In "dead", a host dies and Redis recovers. In "pushed", a host leaves, and nothing
  # marks its series as stale, as with remote write. In "fleets", the label says that the hosts differ.
  - interval: 1m
    input_series:
      - {series: 'rlockd_sharing_daemons{job="split", instance="a"}', values: 1x12}
      - {series: 'rlockd_sharing_daemons{job="split", instance="b"}', values: 1x12}
      - {series: 'rlockd_uptime_seconds{job="split", instance="a"}', values: 1+60x12}
      - {series: 'rlockd_uptime_seconds{job="split", instance="b"}', values: 1+60x12}
      - {series: 'rlockd_sharing_daemons{job="rolling", instance="a"}', values: 2x12}
      - {series: 'rlockd_sharing_daemons{job="rolling", instance="b"}', values: 3x12}
      - {series: 'rlockd_sharing_daemons{job="rolling", instance="c"}', values: 3x12}
      - {series: 'rlockd_uptime_seconds{job="rolling", instance="a"}', values: 900+60x12}
      - {series: 'rlockd_uptime_seconds{job="rolling", instance="b"}', values: 10+60x2 10+60x2 10+60x2 10+60x2 10}
      - {series: 'rlockd_uptime_seconds{job="rolling", instance="c"}', values: 70 130 10+60x2 10+60x2 10+60x2 10 70}
      - {series: 'rlockd_sharing_daemons{job="dead", instance="a"}', values: 3 3 0 0 0 0 2x6}
      - {series: 'rlockd_sharing_daemons{job="dead", instance="b"}', values: 3 3 0 2x9}
      - {series: 'rlockd_sharing_daemons{job="dead", instance="c"}', values: 3 stale}
      - {series: 'rlockd_uptime_seconds{job="dead", instance="a"}', values: 900+60x12}
      - {series: 'rlockd_uptime_seconds{job="dead", instance="b"}', values: 900+60x12}
      - {series: 'rlockd_uptime_seconds{job="dead", instance="c"}', values: 900 stale}
      - {series: 'rlockd_sharing_daemons{job="pushed", instance="a"}', values: 2 2 2 1x9}
      - {series: 'rlockd_sharing_daemons{job="pushed", instance="b"}', values: 2 2 2}
      - {series: 'rlockd_uptime_seconds{job="pushed", instance="a"}', values: 900+60x12}
      - {series: 'rlockd_uptime_seconds{job="pushed", instance="b"}', values: 900+60x2}
      - {series: 'rlockd_sharing_daemons{job="fleets", fleet="production", instance="a"}', values: 1x12}
      - {series: 'rlockd_sharing_daemons{job="fleets", fleet="staging", instance="b"}', values: 1x12}
      - {series: 'rlockd_uptime_seconds{job="fleets", fleet="production", instance="a"}', values: 900+60x12}
      - {series: 'rlockd_uptime_seconds{job="fleets", fleet="staging", instance="b"}', values: 900+60x12}
    promql_expr_test:
      - expr: &ever_firing group by (alertname, job) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 3m45s
        exp_samples: []
      - expr: *ever_firing
        eval_time: 4m
        exp_samples: &split [{labels: '{alertname="RlockdHostsSplit", job="split"}', value: 1}]
      - expr: *ever_firing
        eval_time: 12m
        exp_samples: *split

  # A recovery is a stall too, but has its own alert.
  - interval: 15s
    input_series:
      - {series: 'rlockd_stalled{instance="bad"}', values: 0 1 1 1}
      - {series: 'rlockd_recovering{instance="bad"}', values: 0 0 0 0}
      - {series: 'rlockd_stalled{instance="good"}', values: 0 1 1 1}
      - {series: 'rlockd_recovering{instance="good"}', values: 0 1 1 0}
    promql_expr_test:
      - expr: *firing
        eval_time: 45s
        exp_samples: [{labels: '{alertname="RlockdStalled", instance="bad"}', value: 1}]

  # A recovery of 165 seconds. Or two that wait for a dead host, and one that ends with a restart.
  - interval: 15s
    input_series:
      - {series: 'rlockd_recovering{instance="bad"}', values: 0 1x10 0x10}
      - {series: 'rlockd_recovering{instance="good"}', values: 0 1x9 0 1x9 0 1x9 stale}
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples: [{labels: '{alertname="RlockdLongRecovery", instance="bad"}', value: 1}]

  # Refusals for three minutes, and for a minute and a half.
  - interval: 15s
    input_series:
      - {series: 'rlockd_fences_unusable_total{instance="bad"}', values: 0+10x12 120x30}
      - {series: 'rlockd_fences_unusable_total{instance="good"}', values: 0+10x6 60x36}
    promql_expr_test:
      - expr: &ever count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 10m
        exp_samples: [{labels: '{alertname="RlockdFencesUnusable", instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'rlockd_fences_unusable_total{instance="bad"}', values: 0+10x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m30s
        exp_samples: [{labels: '{alertname="RlockdFencesUnusable", instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'rlockd_lost_total{instance="bad", reason="expired"}', values: 0 1 1}
      - {series: 'rlockd_lost_total{instance="bad", reason="taken"}', values: 0 1 1}
      - {series: 'rlockd_lost_total{instance="bad", reason="deleted"}', values: 0 1 1}
      - {series: 'rlockd_lost_total{instance="good", reason="forced"}', values: 0 1 1}
      - {series: 'rlockd_lost_total{instance="good", reason="expired"}', values: 7 7 0} # a restart
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="RlockdLocksLost", instance="bad"}', value: 3}]

  - interval: 1m
    input_series:
      - {series: 'rlockd_at_risk_total{instance="bad"}', values: 0 1 1}
      - {series: 'rlockd_at_risk_total{instance="good"}', values: 1 1 1}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="RlockdLocksAtRisk", instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'rlockd_jobs_terminated_total{instance="bad"}', values: 0 1 1}
      - {series: 'rlockd_jobs_terminated_total{instance="good"}', values: 1 1 1}
      - {series: 'rlockd_jobs_failed_total{instance="good"}', values: 1 2 3}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="RlockdJobTerminated", instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'rlockd_jobs_unrecorded_total{instance="bad"}', values: 0 1 1}
      - {series: 'rlockd_jobs_unrecorded_total{instance="good"}', values: 1 1 1}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="RlockdJobUnrecorded", instance="bad"}', value: 1}]

  # Of 100 locks, 11 come after a long wait. Or 9 do. Or there are few locks, or none.
  - interval: 1m
    input_series:
      - {series: 'rlockd_long_waits_total{instance="bad"}', values: 0+11x30}
      - {series: 'rlockd_wait_seconds_count{instance="bad"}', values: 0+100x30}
      - {series: 'rlockd_long_waits_total{instance="good"}', values: 0+9x30}
      - {series: 'rlockd_wait_seconds_count{instance="good"}', values: 0+100x30}
      - {series: 'rlockd_long_waits_total{instance="few"}', values: 0+0.9x30}
      - {series: 'rlockd_wait_seconds_count{instance="few"}', values: 0+0.9x30}
      - {series: 'rlockd_long_waits_total{instance="idle"}', values: 0x30}
      - {series: 'rlockd_wait_seconds_count{instance="idle"}', values: 0x30}
    promql_expr_test:
      - expr: *ever
        eval_time: 30m
        exp_samples: [{labels: '{alertname="RlockdLongWaits", instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'rlockd_request_errors_total{instance="bad", reason="timeout"}', values: 0x10 12x10}
      - {series: 'rlockd_request_errors_total{instance="good", reason="timeout"}', values: 0x10 8x10}
      - {series: 'rlockd_request_errors_total{instance="good", reason="held"}', values: 0+100x20}
      - {series: 'rlockd_request_errors_total{instance="busy", reason="timeout"}', values: 0+4x20}
      - {series: 'rlockd_grants_total{instance="bad"}', values: 0+20x20}
      - {series: 'rlockd_grants_total{instance="busy"}', values: 0+100x20}
    promql_expr_test:
      - expr: *ever
        eval_time: 20m
        exp_samples: [{labels: '{alertname="RlockdTimeouts", instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'rlockd_request_errors_total{instance="bad", reason="limit"}', values: 0 1 1}
      - {series: 'rlockd_connections_refused_total{instance="bad"}', values: 0 1 1}
      - {series: 'rlockd_request_errors_total{instance="good", reason="limit"}', values: 1 1 1}
      - {series: 'rlockd_connections_refused_total{instance="good"}', values: 1 1 1}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="RlockdLimitReached", instance="bad"}', value: 2}]

  # Of 100 deadlines, 2 are missed by 1.5 s. Or all are missed by 0.6 s.
  - interval: 1m
    input_series:
      - {series: 'rlockd_delay_seconds_bucket{instance="bad", le="0.512"}', values: 0+98x20}
      - {series: 'rlockd_delay_seconds_bucket{instance="bad", le="1.024"}', values: 0+98x20}
      - {series: 'rlockd_delay_seconds_bucket{instance="bad", le="2.048"}', values: 0+100x20}
      - {series: 'rlockd_delay_seconds_bucket{instance="bad", le="+Inf"}', values: 0+100x20}
      - {series: 'rlockd_delay_seconds_count{instance="bad"}', values: 0+100x20}
      - {series: 'rlockd_delay_seconds_bucket{instance="good", le="0.512"}', values: 0x20}
      - {series: 'rlockd_delay_seconds_bucket{instance="good", le="1.024"}', values: 0+100x20}
      - {series: 'rlockd_delay_seconds_bucket{instance="good", le="+Inf"}', values: 0+100x20}
      - {series: 'rlockd_delay_seconds_count{instance="good"}', values: 0+100x20}
    promql_expr_test:
      - expr: *ever
        eval_time: 20m
        exp_samples: [{labels: '{alertname="RlockdLate", instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'rlockd_log_dropped_total{instance="bad"}', values: 0 1 1}
      - {series: 'rlockd_log_dropped_total{instance="good"}', values: 1 1 1}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="RlockdLogDropped", instance="bad"}', value: 1}]

  - interval: 1m
    input_series:
      - {series: 'rlockd_oldest_task_age_seconds{instance="bad"}', values: 21500+60x2}
      - {series: 'rlockd_oldest_task_age_seconds{instance="good"}', values: 21500 21560 0}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="RlockdLongHold", instance="bad"}', value: 1}]
