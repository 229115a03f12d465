# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Alerts for Prometheus (rule_files). rlockd-metrics(7) says what to do about each. The job that reads the
# metrics must be called "rlockd", and read them at least once a minute. The dashboard's rates
# allow for that interval, too: each point covers at least the last four minutes.
#
# Thresholds of durations are bounds of buckets. histogram_quantile() would interpolate within a bucket,
# and so could take a duration for nearly twice as long as it was.
groups:
  - name: rlockd
    rules:
      # The dashboard's first row is green only with this series. It exists if these rules are loaded and a
      # daemon reports, and is 1 if a daemon can read the records of the jobs.
      - record: job:rlockd_redis_up:max
        expr: max by (job) (rlockd_redis_up)

      # Two hosts at a time have ten minutes for a reboot, provided that another host is up. If more than
      # two hosts of a fleet are down, or all of them, the alert fires after one minute.
      - alert: RlockdDown
        expr: |
          up{job="rlockd"} == 0
          unless (
            max_over_time(up{job="rlockd"}[9m]) == 1
            and on (fleet) count by (fleet) (up{job="rlockd"} == 0) <= 2
            and on (fleet) up{job="rlockd"} == 1
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not report: processes there may get no locks"

      # A failover under default Sentinels takes 32 seconds, and work with the default ttl survives 70. To get
      # the alert before work ends, read the metrics and evaluate the rules every 10 seconds.
      - alert: RlockdRedisDown
        expr: rlockd_redis_up == 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use Redis: locks that are held will be lost at the end of their ttl; `rlock ping --redis` prints the cause"

      # rlockd-metrics(7) lists the reasons under rlockd_redis_refusing.
      - alert: RlockdRedisRefuses
        expr: rlockd_redis_refusing > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: Redis is connected, but refuses new locks ({{ $labels.reason }}); `rlock ping --redis` prints its error"

      - alert: RlockdRedisUnsafe
        expr: rlockd_redis_unsafe > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the setup of Redis can give a lock to two hosts ({{ $labels.reason }}); `rlock doctor` prints the remedy"

      # The hosts are scraped at different times, so in a rolling restart some host always misses a daemon
      # that is already back. Therefore only daemons that have run for two minutes count, each with its
      # highest number in that time.
      - record: instance:rlockd_sharing_daemons:max
        expr: max_over_time(rlockd_sharing_daemons[2m]) and rlockd_sharing_daemons > 0 and rlockd_uptime_seconds > 120

      # A host counts fewer daemons than Prometheus does. The alert fires after about five minutes. Daemons
      # that Prometheus does not scrape raise a host's count, and so can hide a split.
      - alert: RlockdHostsSplit
        expr: |
          min by (job, fleet) (instance:rlockd_sharing_daemons:max)
          < count by (job, fleet) (instance:rlockd_sharing_daemons:max)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the hosts of the job {{ $labels.job }} do not all share their locks, so work can run twice; run `rlock doctor` on the hosts whose rlockd_sharing_daemons is {{ $value }}"

      # The usual cause is a replica that has not confirmed the daemon's registration.
      - alert: RlockdStalled
        expr: rlockd_stalled == 1 unless rlockd_recovering == 1
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: new locks have been waiting for 30 seconds, usually for a replica of Redis; `rlock ping --redis` prints the cause"

      # With the default ttl, a recovery waits for a dead host for 121 seconds, or 126 with Sentinels, and
      # at times 10 more. After that, either Redis has lost data again, or a host with a wider window does
      # not answer. The start of a job waits for three minutes.
      - alert: RlockdLongRecovery
        expr: rlockd_recovering == 1
        for: 2m30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: Redis might have lost data, and new locks have been waiting for more than two minutes; `rlock doctor` names the missing host"

      # The expression stays true for two minutes after the last refusal, and `for` includes these. So the
      # alert needs more than two minutes of refusals, which a single recovery does not cause. Redis refuses
      # while rlockd:fence is missing or marked for a recovery.
      - alert: RlockdFencesUnusable
        expr: increase(rlockd_fences_unusable_total[2m]) > 0
        for: 4m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: Redis has refused new locks for more than two minutes, because its counter of fencing tokens is repeatedly lost"

      - alert: RlockdLocksLost
        expr: increase(rlockd_lost_total{reason=~"expired|taken|deleted"}[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: processes have lost their locks ({{ $labels.reason }})"

      - alert: RlockdLocksAtRisk
        expr: increase(rlockd_at_risk_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: locks could not be renewed for more than half of their ttl"

      - alert: RlockdJobTerminated
        expr: increase(rlockd_jobs_terminated_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: rlock has terminated a job, because of --max-hold or because its lock was not safe; `rlock history` names the job"

      - alert: RlockdJobUnrecorded
        expr: increase(rlockd_jobs_unrecorded_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: Redis has refused the record of a job, so the job is not monitored; the daemon's log has the reason"

      # A few long waits, as of deploys in a queue, are no sign of overload. So for ten minutes, more
      # than 10% of the grants, and more than one a minute, must come after a long wait: more than 30 seconds,
      # and more than half of the request's time limit. Requests that wait for ever or time out do not count.
      - alert: RlockdLongWaits
        expr: |
          sum by (instance) (increase(rlockd_long_waits_total[10m])) > 10
          and
          sum by (instance) (rate(rlockd_long_waits_total[10m]))
            / sum by (instance) (rate(rlockd_wait_seconds_count[10m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: more than one lock in ten is granted after a wait of more than 30 seconds and more than half of its time limit"

      # Raise the threshold above your longest job that has no --max-hold. If you hold no locks for long on
      # purpose, write rlockd_oldest_lock_age_seconds instead, which covers every lock.
      - alert: RlockdLongHold
        expr: rlockd_oldest_task_age_seconds > 6 * 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a lock has been held for more than six hours, so a job might be hanging; `rlock list` shows the holder"

      # A busy application lets a few requests time out on purpose, such as double clicks. So the alert needs
      # more than about ten timeouts within ten minutes, and more than one for every 20 grants. Waits for a pool
      # do not count.
      - alert: RlockdTimeouts
        expr: |
          increase(rlockd_request_errors_total{reason="timeout"}[10m]) > 10
          unless ignoring (reason)
          increase(rlockd_request_errors_total{reason="timeout"}[10m])
            <= ignoring (reason) 0.05 * increase(rlockd_grants_total[10m])
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: lock requests time out"

      - alert: RlockdLimitReached
        expr: increase(rlockd_request_errors_total{reason="limit"}[5m]) > 0 or increase(rlockd_connections_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a limit has refused requests or connections"

      # For five minutes, more than 1% of the renewals and notifications were more than 1.024 seconds late.
      - alert: RlockdLate
        expr: >
          sum by (instance) (rate(rlockd_delay_seconds_bucket{le="1.024"}[5m]))
          / sum by (instance) (rate(rlockd_delay_seconds_count[5m])) < 0.99
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the daemon misses more than one deadline in a hundred by more than a second"

      - alert: RlockdLogDropped
        expr: increase(rlockd_log_dropped_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: log lines are lost, because their reader is too slow"

  # Every daemon reports all jobs of its Redis. If Prometheus reads independent fleets of daemons, give their
  # targets the label "fleet".
  #
  # Redis can lose a job's record, or get an older one back. So each series ":kept" also reads its own last
  # value, and lasts until the job is forgotten. The range of one day bridges a downtime of Prometheus.
  # After a longer downtime, Prometheus knows only the jobs that Redis has.
  - name: rlockd-jobs
    rules:
      - record: key:rlockd_job_forgotten_timestamp_seconds:max
        expr: max by (fleet, key) (rlockd_job_forgotten_timestamp_seconds)

      # The time from which --overdue counts: the last success, or else the first request. `rlock jobs --forget`
      # cancels an earlier time.
      - record: key:rlockd_job_baseline_timestamp_seconds:kept
        expr: |
          max by (fleet, key) (
            rlockd_job_last_success_timestamp_seconds > 0
            or (
              last_over_time(key:rlockd_job_baseline_timestamp_seconds:kept[1d])
              unless
              last_over_time(key:rlockd_job_baseline_timestamp_seconds:kept[1d])
                <= last_over_time(key:rlockd_job_forgotten_timestamp_seconds:max[1d])
            )
          )
          or min by (fleet, key) (rlockd_job_first_request_timestamp_seconds)

      - record: key:rlockd_job_overdue_after_seconds:kept
        expr: |
          (
            max by (fleet, key) (rlockd_job_overdue_after_seconds)
            or last_over_time(key:rlockd_job_overdue_after_seconds:kept[1d])
          )
          and key:rlockd_job_baseline_timestamp_seconds:kept

      # The last failure, as long as no success has followed it.
      - record: key:rlockd_job_failure_timestamp_seconds:kept
        expr: |
          max by (fleet, key) (
            rlockd_job_failure_timestamp_seconds
            or last_over_time(key:rlockd_job_failure_timestamp_seconds:kept[1d])
          )
          >= key:rlockd_job_baseline_timestamp_seconds:kept

      # After a downtime, Prometheus needs up to a minute to learn of the successes that it has missed.
      - alert: RlockdJobOverdue
        expr: time() - key:rlockd_job_baseline_timestamp_seconds:kept > key:rlockd_job_overdue_after_seconds:kept
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the job {{ $labels.key }} has not succeeded for {{ $value | humanizeDuration }}; `rlock jobs` shows its last run"

      # A standby or a retry has two minutes to start.
      - alert: RlockdJobFailed
        expr: key:rlockd_job_failure_timestamp_seconds:kept unless max by (fleet, key) (rlockd_job_running) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the last run of the job {{ $labels.key }} has failed or is unfinished; `rlock jobs` shows where and how"
