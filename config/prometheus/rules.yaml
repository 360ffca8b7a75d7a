# Alerts for the Prometheus operator. `spec` is a Prometheus rules file as it is; test/integration/monitoring runs promtool on it. The
# thresholds are for batch work that runs daily or oftener: change them to fit yours.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: distlock
  namespace: distlock-system
spec:
  groups:
  - name: distlock
    rules:
    - alert: DistLockControllerDown
      expr: absent(up{job="distlock-controller-manager-metrics"} == 1)
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: No replica of the DistLock controller can be scraped.
        description: >-
          No gated Job starts and no hold of a Job ends while no controller runs. Holders run on.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockcontrollerdown
    - alert: DistLockNoLeader
      expr: max(leader_election_master_status{name="distlock-controller-manager.distlock.dev"}) == 0
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: No replica of the DistLock controller leads.
        description: >-
          Replicas run, but none has the leader's lease. Locks are served a moment later, and nobody is told why a Job waits.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlocknoleader
    - alert: DistLockPoliciesMissing
      expr: max(distlock_missing_policies) > 0
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: Admission policies of DistLock are missing.
        description: >-
          {{ $value }} of DistLock's policies or bindings are absent, are not as this version needs them or do not compile:
          new Jobs with the annotation may start without their lock.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockpoliciesmissing
    - alert: DistLockStalled
      expr: (distlock_waiting > 0 and distlock_holds == 0) unless distlock_closed_seconds unless ignoring(reason) distlock_waiting_for{reason="hub"}
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: DistLock {{ $labels.namespace }}/{{ $labels.lock }} is free, and yet {{ $value }} wait for it.
        description: >-
          Nobody has held the lock for five minutes, it is not closed, and the controller has not granted it.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockstalled
    - alert: DistLockHubUnreachable
      expr: min by (hub) (distlock_hub_reachable) == 0
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: The DistLock hub {{ $labels.hub }} does not answer.
        description: >-
          Jobs here that want a lock of this hub do not start. Those that hold one go on.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockhubunreachable
    - alert: DistLockWaitingLong
      expr: time() - distlock_waiting_since_timestamp_seconds > 6 * 3600
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: The first in the queue of DistLock {{ $labels.namespace }}/{{ $labels.lock }} has waited for hours.
        description: >-
          It has waited for {{ $value | humanizeDuration }} and was not granted the lock.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockwaitinglong
    - alert: DistLockHeldLong
      expr: time() - distlock_held_since_timestamp_seconds > 24 * 3600
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: DistLock {{ $labels.namespace }}/{{ $labels.lock }} has been held for more than a day.
        description: >-
          Its oldest hold is {{ $value | humanizeDuration }} old.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockheldlong
    - alert: DistLockLeasesExpire
      expr: sum by (namespace, lock) (increase(distlock_expiries_total[15m])) > 3
      labels:
        severity: warning
      annotations:
        summary: Leases of DistLock {{ $labels.namespace }}/{{ $labels.lock }} expire again and again.
        description: >-
          Holders lost in the last 15 minutes: {{ printf "%.0f" $value }}. They died, or could not renew.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockleasesexpire
    - alert: DistLockIntruders
      expr: sum(increase(distlock_intruders_total[15m])) > 0
      labels:
        severity: warning
      annotations:
        summary: Jobs ran without their lock.
        description: >-
          Gated Jobs found running without their lock in the last 15 minutes: {{ printf "%.0f" $value }}. The controller
          suspends them; somebody gets past the policies.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockintruders
    - alert: DistLockJobUpdatesRefused
      expr: sum(increase(distlock_refused_job_updates_total[15m])) > 0
      labels:
        severity: warning
      annotations:
        summary: A policy or webhook keeps DistLock from starting or suspending Jobs.
        description: >-
          Updates of Jobs refused in the last 15 minutes: {{ printf "%.0f" $value }}.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockjobupdatesrefused
    - alert: DistLockReconcileErrors
      expr: sum(rate(controller_runtime_reconcile_errors_total{controller="distlock"}[5m])) > 0.05
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: The DistLock controller fails again and again.
        description: >-
          For 15 minutes, {{ printf "%.2f" $value }} reconciles a second have failed; its log says why.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockreconcileerrors
