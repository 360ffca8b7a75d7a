# Two CronJobs whose runs never overlap.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: daily-report
  annotations:
    distlock.dev/lock: reports
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: report
            image: busybox:1.37
            command: [sh, -c, 'echo "I hold $DISTLOCK_NAME with token $DISTLOCK_FENCING_TOKEN"; sleep 30']
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: hourly-report
  annotations:
    distlock.dev/lock: reports
spec:
  schedule: "0 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: report
            image: busybox:1.37
            command: [sh, -c, 'echo "I hold $DISTLOCK_NAME with token $DISTLOCK_FENCING_TOKEN"; sleep 10']
