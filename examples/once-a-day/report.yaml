# Attempts a report every hour, until it has succeeded on that day. Put in your own image and program.
# See docs/jobs/once-a-day.md.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: report
spec:
  remember: 100
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: report
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: report-holds-locks
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: distlock-holder-role
subjects:
- kind: ServiceAccount
  name: report
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: report
spec:
  schedule: "0 3-23 * * *"
  timeZone: Etc/UTC   # the same zone as the date in the command
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0                # the next attempt is the retry
      activeDeadlineSeconds: 10800   # ends a hung attempt; allow several times the normal duration
      template:
        spec:
          serviceAccountName: report
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532   # omit on OpenShift
            seccompProfile:
              type: RuntimeDefault
          containers:
          - name: main
            image: example.com/report:1
            command:
            - sh
            - -c
            # With this lease, a run survives an API server outage of a minute.
            - |-
              exec kubectl-distlock run report --lease=4m --once "report-$(date -u +%F)" -- ./report
            resources:
              requests:   # for the plugin; add what your command needs
                cpu: 10m
                memory: 48Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop: [ALL]
