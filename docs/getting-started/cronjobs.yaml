# Two CronJobs that are due at the same time every minute, and run one at a time.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: ledger
spec:
  startTimeoutSeconds: 600   # if a Job's pod cannot start, the next Job goes first
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: invoices
  annotations:
    distlock.dev/lock: ledger   # each run waits for this lock
spec:
  schedule: "* * * * *"
  concurrencyPolicy: Forbid     # at most one run waits
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - {name: work, image: "busybox:1.37", command: [sleep, "15"]}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: payments
  annotations:
    distlock.dev/lock: ledger
spec:
  schedule: "* * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - {name: work, image: "busybox:1.37", command: [sleep, "15"]}
