# Unit tests of config/prometheus/rules.yaml for promtool: each alert fires when it should, and not in a similar case. The
# test writes the rules to rules.yaml beside a copy of this file.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
- name: everything as it should be
  interval: 1m
  input_series:
  - {series: 'up{namespace="distlock-system", job="distlock-controller-manager-metrics", pod="a"}', values: 1x1600}
  - {series: 'up{namespace="distlock-system", job="distlock-controller-manager-metrics", pod="b"}', values: 0x1600}
  - {series: 'leader_election_master_status{name="distlock-controller-manager.distlock.dev", pod="a"}', values: 1x1600}
  - {series: 'leader_election_master_status{name="distlock-controller-manager.distlock.dev", pod="b"}', values: 0x1600}
  - {series: 'distlock_missing_policies{pod="a"}', values: 0x1600}
  - {series: 'distlock_hub_reachable{hub="main", pod="a"}', values: 1x1600}
  - {series: 'distlock_holds{namespace="books", lock="ledger"}', values: 1x1600}
  - {series: 'distlock_waiting{namespace="books", lock="ledger"}', values: 40x1600}
  - {series: 'distlock_held_since_timestamp_seconds{namespace="books", lock="ledger"}', values: 9600x1600} # 23:53 at the end
  - {series: 'distlock_waiting_since_timestamp_seconds{namespace="books", lock="ledger"}', values: 75000x1600}
  - {series: 'distlock_grants_total{namespace="books", lock="ledger"}', values: 0+1x1600}
  - {series: 'distlock_expiries_total{namespace="books", lock="ledger"}', values: 7x1600}
  - {series: 'distlock_intruders_total{pod="a"}', values: 3x1600}
  - {series: 'distlock_refused_job_updates_total{pod="a"}', values: 3x1600}
  - {series: 'controller_runtime_reconcile_errors_total{controller="distlock", pod="a"}', values: 0+1x1600} # one a minute
  alert_rule_test:
  - {eval_time: 26h30m, alertname: DistLockControllerDown}
  - {eval_time: 26h30m, alertname: DistLockNoLeader}
  - {eval_time: 26h30m, alertname: DistLockPoliciesMissing}
  - {eval_time: 26h30m, alertname: DistLockStalled}
  - {eval_time: 26h30m, alertname: DistLockHubUnreachable}
  - {eval_time: 26h30m, alertname: DistLockNotFound}
  - {eval_time: 26h30m, alertname: DistLockWaitingLong}
  - {eval_time: 26h30m, alertname: DistLockHeldLong}
  - {eval_time: 26h30m, alertname: DistLockHoldersYield}
  - {eval_time: 26h30m, alertname: DistLockLeasesExpire}
  - {eval_time: 26h30m, alertname: DistLockIntruders}
  - {eval_time: 26h30m, alertname: DistLockJobUpdatesRefused}
  - {eval_time: 26h30m, alertname: DistLockReconcileErrors}

- name: the last replica goes away
  interval: 1m
  input_series:
  - {series: 'up{namespace="distlock-system", job="distlock-controller-manager-metrics", pod="a"}', values: 1x9 0x20}
  - {series: 'up{namespace="distlock-system", job="another", pod="c"}', values: 1x30}
  alert_rule_test:
  - {eval_time: 14m, alertname: DistLockControllerDown}
  - eval_time: 15m
    alertname: DistLockControllerDown
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: No replica of the DistLock controller can be scraped.
        description: No Job can acquire or release a lock. Current holders keep running.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockcontrollerdown

- name: the controller is not scraped at all
  interval: 1m
  alert_rule_test:
  - {eval_time: 10m, alertname: DistLockNoLeader}
  - eval_time: 10m
    alertname: DistLockControllerDown
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: No replica of the DistLock controller can be scraped.
        description: No Job can acquire or release a lock. Current holders keep running.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockcontrollerdown

- name: the leader is lost; one takes over within a minute, then none does
  interval: 1m
  input_series:
  - {series: 'leader_election_master_status{name="distlock-controller-manager.distlock.dev", pod="a"}', values: 1x4 0x30}
  - {series: 'leader_election_master_status{name="distlock-controller-manager.distlock.dev", pod="b"}', values: 0x5 1x3 0x30}
  - {series: 'leader_election_master_status{name="another", pod="c"}', values: 1x30}
  alert_rule_test:
  - {eval_time: 8m, alertname: DistLockNoLeader}
  - {eval_time: 11m, alertname: DistLockNoLeader}
  - eval_time: 12m
    alertname: DistLockNoLeader
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: The DistLock controller has no leader.
        description: Locks are still served, but waiting events and lock metrics have stopped.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlocknoleader

- name: somebody deletes two policies; one replica has not looked yet
  interval: 1m
  input_series:
  - {series: 'distlock_missing_policies{pod="a"}', values: 0x4 2x5 0x5}
  - {series: 'distlock_missing_policies{pod="b"}', values: 0x20}
  alert_rule_test:
  - {eval_time: 5m, alertname: DistLockPoliciesMissing}
  - eval_time: 6m
    alertname: DistLockPoliciesMissing
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: DistLock admission policies are missing.
        description: >-
          2 of DistLock's policies or bindings are missing, modified or invalid. New Jobs can start without their lock.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockpoliciesmissing
  - {eval_time: 12m, alertname: DistLockPoliciesMissing}

- name: a CronJob misspells its lock
  interval: 1m
  input_series:
  - {series: 'distlock_missing_lock_waiters{namespace="books", lock="ledgr"}', values: 2x10}
  alert_rule_test:
  - {eval_time: 6m, alertname: DistLockNotFound}
  - eval_time: 7m
    alertname: DistLockNotFound
    exp_alerts:
    - exp_labels: {severity: warning, namespace: books, lock: ledgr}
      exp_annotations:
        summary: DistLock books/ledgr does not exist, or needs a key, but has 2 waiters.
        description: Check the name for a typo before you create the lock.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlocknotfound

- name: a Job requests a lock that is hidden from its namespace
  interval: 1m
  input_series:
  - {series: 'distlock_missing_lock_waiters{namespace="books", lock="platform/database"}', values: 2x10}
  alert_rule_test:
  - eval_time: 7m
    alertname: DistLockNotFound
    exp_alerts:
    - exp_labels: {severity: warning, namespace: books, lock: platform/database}
      exp_annotations:
        summary: DistLock platform/database does not exist or does not allow the namespace books, but has 2 waiters.
        description: Check the name for a typo before you create the lock.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlocknotfound

- name: one replica does not reach the hub
  interval: 1m
  input_series:
  - {series: 'distlock_hub_reachable{hub="main", pod="a"}', values: 1 1 0x20}
  - {series: 'distlock_hub_reachable{hub="main", pod="b"}', values: 1x20}
  - {series: 'distlock_hub_reachable{hub="other", pod="a"}', values: 1 0 0 1x20}
  alert_rule_test:
  - {eval_time: 6m, alertname: DistLockHubUnreachable}
  - eval_time: 7m
    alertname: DistLockHubUnreachable
    exp_alerts:
    - exp_labels: {severity: critical, hub: main}
      exp_annotations:
        summary: The DistLock hub main is unreachable.
        description: Jobs in this cluster cannot acquire locks from the hub. Current holders keep running.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockhubunreachable

- name: one lock is free and not granted; another is closed; another's holder goes on; another lives in a hub
  interval: 1m
  input_series:
  - {series: 'distlock_waiting{namespace="books", lock="elsewhere"}', values: 3x20}
  - {series: 'distlock_holds{namespace="books", lock="elsewhere"}', values: 0x20}
  - {series: 'distlock_waiting_for{namespace="books", lock="elsewhere", reason="hub"}', values: 1x20}
  - {series: 'distlock_waiting{namespace="books", lock="stuck"}', values: 3x20}
  - {series: 'distlock_holds{namespace="books", lock="stuck"}', values: 0x20}
  - {series: 'distlock_waiting{namespace="books", lock="closed"}', values: 3x20}
  - {series: 'distlock_holds{namespace="books", lock="closed"}', values: 0x20}
  - {series: 'distlock_closed_seconds{namespace="books", lock="closed"}', values: 1800x20}
  - {series: 'distlock_waiting{namespace="books", lock="held"}', values: 3x20}
  - {series: 'distlock_holds{namespace="books", lock="held"}', values: 1x20}
  - {series: 'distlock_waiting{namespace="books", lock="idle"}', values: 0x20}
  - {series: 'distlock_holds{namespace="books", lock="idle"}', values: 0x20}
  - {series: 'distlock_waiting{namespace="books", lock="busy"}', values: 3x20}
  - {series: 'distlock_holds{namespace="books", lock="busy"}', values: 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1}
  alert_rule_test:
  - {eval_time: 4m, alertname: DistLockStalled}
  - eval_time: 10m
    alertname: DistLockStalled
    exp_alerts:
    - exp_labels: {severity: critical, namespace: books, lock: stuck}
      exp_annotations:
        summary: DistLock books/stuck is free but has 3 waiters.
        description: The lock is not in cooldown, and the controller has not granted it for five minutes.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockstalled

- name: somebody waits since midnight
  interval: 1m
  input_series:
  - {series: 'distlock_waiting_since_timestamp_seconds{namespace="books", lock="ledger"}', values: 0x400}
  - {series: 'distlock_waiting_since_timestamp_seconds{namespace="books", lock="other"}', values: 60x300 18000x100}
  alert_rule_test:
  - {eval_time: 6h, alertname: DistLockWaitingLong}
  - eval_time: 6h8m
    alertname: DistLockWaitingLong
    exp_alerts:
    - exp_labels: {severity: warning, namespace: books, lock: ledger}
      exp_annotations:
        summary: The first waiter for DistLock books/ledger has waited too long.
        description: It has waited for 6h 8m 0s and was not granted the lock.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockwaitinglong

- name: a lock is held since midnight; another's Shared holders come and go
  interval: 1m
  input_series:
  - {series: 'distlock_held_since_timestamp_seconds{namespace="books", lock="ledger"}', values: 0x1500}
  - {series: 'distlock_held_since_timestamp_seconds{namespace="books", lock="shared"}', values: 0+60x1500}
  alert_rule_test:
  - {eval_time: 24h, alertname: DistLockHeldLong}
  - eval_time: 24h20m
    alertname: DistLockHeldLong
    exp_alerts:
    - exp_labels: {severity: warning, namespace: books, lock: ledger}
      exp_annotations:
        summary: DistLock books/ledger has been held too long.
        description: Its oldest hold is 1d 0h 20m 0s old.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockheldlong

- name: the leases of one lock expire every two minutes; another's once
  interval: 1m
  input_series:
  - {series: 'distlock_expiries_total{namespace="books", lock="ledger", pod="a"}', values: 0x20 0+0.5x40}
  - {series: 'distlock_expiries_total{namespace="books", lock="other", pod="a"}', values: 0x20 1x40}
  alert_rule_test:
  - {eval_time: 22m, alertname: DistLockLeasesExpire}
  - eval_time: 40m
    alertname: DistLockLeasesExpire
    exp_alerts:
    - exp_labels: {severity: warning, namespace: books, lock: ledger}
      exp_annotations:
        summary: Leases of DistLock books/ledger are expiring repeatedly.
        description: "Expired leases in the last 15 minutes: 8. The holders crashed, could not renew, or did not start in time."
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockleasesexpire

- name: a holder yields twice, and another only once
  interval: 1m
  input_series:
  - {series: 'distlock_revocations_total{namespace="books", lock="ledger", reason="notStarted"}', values: 0x9 1x10 2x40}
  - {series: 'distlock_revocations_total{namespace="books", lock="other", reason="notStarted"}', values: 0x9 1x51}
  - {series: 'distlock_revocations_total{namespace="books", lock="other", reason="admin"}', values: 0+1x60}
  alert_rule_test:
  - {eval_time: 19m, alertname: DistLockHoldersYield}
  - eval_time: 22m
    alertname: DistLockHoldersYield
    exp_alerts:
    - exp_labels: {severity: warning, namespace: books, lock: ledger}
      exp_annotations:
        summary: Jobs keep yielding DistLock books/ledger because they cannot start.
        description: Each one delays the other waiters. Run kubectl distlock doctor -n books to find them.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockholdersyield

- name: locks of the same name in two namespaces each stay below the thresholds
  interval: 1m
  input_series:
  - {series: 'distlock_revocations_total{namespace="books", lock="ledger", reason="notStarted"}', values: 0x9 1x20}
  - {series: 'distlock_revocations_total{namespace="shop", lock="ledger", reason="notStarted"}', values: 0x9 1x20}
  - {series: 'distlock_expiries_total{namespace="books", lock="ledger"}', values: 0x9 2x20}
  - {series: 'distlock_expiries_total{namespace="shop", lock="ledger"}', values: 0x9 2x20}
  alert_rule_test:
  - {eval_time: 20m, alertname: DistLockHoldersYield}
  - {eval_time: 20m, alertname: DistLockLeasesExpire}

- name: a Job runs without its lock, and a webhook refuses an update
  interval: 1m
  input_series:
  - {series: 'distlock_intruders_total{pod="a"}', values: 5x10 6x40}
  - {series: 'distlock_refused_job_updates_total{pod="a"}', values: 5x10 6x40}
  alert_rule_test:
  - {eval_time: 10m, alertname: DistLockIntruders}
  - {eval_time: 10m, alertname: DistLockJobUpdatesRefused}
  - eval_time: 20m
    alertname: DistLockIntruders
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: Jobs ran without their lock.
        description: >-
          Gated Jobs found running without their lock in the last 15 minutes: 1. The controller suspends them. Check how they bypassed the admission policies.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockintruders
  - eval_time: 20m
    alertname: DistLockJobUpdatesRefused
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: A policy or webhook prevents DistLock from resuming or suspending Jobs.
        description: "Rejected Job updates in the last 15 minutes: 1."
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockjobupdatesrefused
  - {eval_time: 40m, alertname: DistLockIntruders}
  - {eval_time: 40m, alertname: DistLockJobUpdatesRefused}

- name: one lock fails every ten seconds; another controller fails too
  interval: 1m
  input_series:
  - {series: 'controller_runtime_reconcile_errors_total{controller="distlock", pod="a"}', values: 0x10 0+6x40}
  - {series: 'controller_runtime_reconcile_errors_total{controller="another", pod="a"}', values: 0+60x50}
  alert_rule_test:
  - {eval_time: 10m, alertname: DistLockReconcileErrors}
  - {eval_time: 25m, alertname: DistLockReconcileErrors}
  - eval_time: 40m
    alertname: DistLockReconcileErrors
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: The DistLock controller is failing repeatedly.
        description: For 15 minutes, 0.10 reconciles per second have failed. Check the controller log.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockreconcileerrors

- name: a singleton disables the alerts, and another lock lowers their threshold
  interval: 1m
  input_series:
  - {series: 'distlock_held_since_timestamp_seconds{namespace="books", lock="singleton"}', values: 0x1500}
  - {series: 'distlock_waiting_since_timestamp_seconds{namespace="books", lock="singleton"}', values: 0x1500}
  - {series: 'distlock_alert_after_seconds{namespace="books", lock="singleton"}', values: 1e300x1500}
  - {series: 'distlock_held_since_timestamp_seconds{namespace="books", lock="quick"}', values: 0x60}
  - {series: 'distlock_alert_after_seconds{namespace="books", lock="quick"}', values: 600x60}
  alert_rule_test:
  - {eval_time: 24h20m, alertname: DistLockHeldLong}
  - {eval_time: 24h20m, alertname: DistLockWaitingLong}
  - eval_time: 20m
    alertname: DistLockHeldLong
    exp_alerts:
    - exp_labels: {severity: warning, namespace: books, lock: quick}
      exp_annotations:
        summary: DistLock books/quick has been held too long.
        description: Its oldest hold is 20m 0s old.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockheldlong

- name: a lock in another namespace rejects a tenant's request
  interval: 1m
  input_series:
  - {series: 'distlock_lock_problem{namespace="books", lock="platform/backups", reason="RequestRejected"}', values: 1x20}
  alert_rule_test:
  - eval_time: 10m
    alertname: DistLockProblem
    exp_alerts:
    - exp_labels: {severity: warning, namespace: books, lock: platform/backups, reason: RequestRejected}
      exp_annotations:
        summary: A request from the namespace books for DistLock platform/backups has the problem RequestRejected.
        description: Describe the waiting Job or LockClaim for the remedy.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockproblem

- name: a tenant misspells a hub, and another has exhausted its tokens
  interval: 1m
  input_series:
  - {series: 'distlock_lock_problem{namespace="books", lock="ledger", reason="UnknownHub"}', values: 1x20}
  - {series: 'distlock_waiting_for{namespace="shop", lock="orders", reason="repair"}', values: 1x20}
  - {series: 'distlock_waiting{namespace="shop", lock="orders"}', values: 1x20}
  - {series: 'distlock_holds{namespace="shop", lock="orders"}', values: 0x20}
  alert_rule_test:
  - {eval_time: 4m, alertname: DistLockProblem}
  - {eval_time: 10m, alertname: DistLockStalled}
  - eval_time: 10m
    alertname: DistLockProblem
    exp_alerts:
    - exp_labels: {severity: warning, namespace: books, lock: ledger, reason: UnknownHub}
      exp_annotations:
        summary: DistLock books/ledger has the problem UnknownHub.
        description: Run kubectl distlock doctor -n books for the remedy.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockproblem
    - exp_labels: {severity: warning, namespace: shop, lock: orders, reason: repair}
      exp_annotations:
        summary: DistLock shop/orders has the problem repair.
        description: Run kubectl distlock doctor -n shop for the remedy.
        runbook_url: https://github.com/distlock-dev/distlock/blob/main/docs/operations.md#distlockproblem

- name: the leader changes every four minutes, and one scrape finds none
  interval: 1m
  input_series:
  - {series: 'distlock_lock_problem{namespace="books", lock="skipped", reason="RunsSkipped", pod="a", instance="a:8443"}', values: 1x2 stale _x4 1x2 stale _x4 1x2}
  - {series: 'distlock_lock_problem{namespace="books", lock="skipped", reason="RunsSkipped", pod="b", instance="b:8443"}', values: _x4 1x2 stale _x4 1x2 stale}
  - {series: 'distlock_missing_lock_waiters{namespace="books", lock="ledgr", pod="a", instance="a:8443"}', values: 1x2 stale _x4 1x2 stale _x4 1x2}
  - {series: 'distlock_missing_lock_waiters{namespace="books", lock="ledgr", pod="b", instance="b:8443"}', values: _x4 1x2 stale _x4 1x2 stale}
  - {series: 'distlock_holds{namespace="books", lock="stuck", pod="a", instance="a:8443"}', values: 0x2 stale _x4 0x2 stale _x4 0x2}
  - {series: 'distlock_holds{namespace="books", lock="stuck", pod="b", instance="b:8443"}', values: _x4 0x2 stale _x4 0x2 stale}
  - {series: 'distlock_waiting{namespace="books", lock="stuck", pod="a", instance="a:8443"}', values: 1x2 stale _x4 1x2 stale _x4 1x2}
  - {series: 'distlock_waiting{namespace="books", lock="stuck", pod="b", instance="b:8443"}', values: _x4 1x2 stale _x4 1x2 stale}
  - {series: 'distlock_held_since_timestamp_seconds{namespace="books", lock="ledger", pod="a", instance="a:8443"}', values: -90000x2 stale _x4 -90000x2 stale _x4 -90000x2}
  - {series: 'distlock_held_since_timestamp_seconds{namespace="books", lock="ledger", pod="b", instance="b:8443"}', values: _x4 -90000x2 stale _x4 -90000x2 stale}
  - {series: 'distlock_waiting_since_timestamp_seconds{namespace="books", lock="ledger", pod="a", instance="a:8443"}', values: -90000x2 stale _x4 -90000x2 stale _x4 -90000x2}
  - {series: 'distlock_waiting_since_timestamp_seconds{namespace="books", lock="ledger", pod="b", instance="b:8443"}', values: _x4 -90000x2 stale _x4 -90000x2 stale}
  - {series: 'distlock_held_since_timestamp_seconds{namespace="books", lock="singleton", pod="a", instance="a:8443"}', values: -90000x2 stale _x4 -90000x2 stale _x4 -90000x2}
  - {series: 'distlock_held_since_timestamp_seconds{namespace="books", lock="singleton", pod="b", instance="b:8443"}', values: _x4 -90000x2 stale _x4 -90000x2 stale}
  - {series: 'distlock_alert_after_seconds{namespace="books", lock="singleton", pod="a", instance="a:8443"}', values: 1e300x2 stale _x4 1e300x2 stale _x4 1e300x2}
  - {series: 'distlock_alert_after_seconds{namespace="books", lock="singleton", pod="b", instance="b:8443"}', values: _x4 1e300x2 stale _x4 1e300x2 stale}
  promql_expr_test:
  # Five alerts have been firing at each of the last twelve evaluations.
  - expr: count_values("evaluations", count_over_time(ALERTS{alertstate="firing", lock!=""}[12m]))
    eval_time: 18m
    exp_samples:
    - {labels: '{evaluations="12"}', value: 5}

- name: each cause ends within five minutes
  interval: 1m
  input_series:
  - {series: 'distlock_lock_problem{namespace="books", lock="ledger", reason="PodNotTerminated"}', values: 1x4 stale}
  - {series: 'distlock_missing_lock_waiters{namespace="books", lock="ledgr"}', values: 1x4 stale}
  - {series: 'distlock_holds{namespace="books", lock="stuck"}', values: 0x4 stale}
  - {series: 'distlock_waiting{namespace="books", lock="stuck"}', values: 1x4 stale}
  - {series: 'distlock_held_since_timestamp_seconds{namespace="books", lock="ledger"}', values: -90000x4 stale}
  - {series: 'distlock_waiting_since_timestamp_seconds{namespace="books", lock="ledger"}', values: -90000x4 stale}
  promql_expr_test:
  - {expr: 'count_over_time(ALERTS{alertstate="firing", lock!=""}[15m])', eval_time: 15m}
