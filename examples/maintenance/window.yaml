# Pauses a lock from 01:30 to 06:00 every Sunday. Create the lock and apply pipelines/role.yaml first.
# See docs/locks/pause.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: window
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: window-pauses-locks
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: distlock-pipeline
subjects:
- kind: ServiceAccount
  name: window
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: window
spec:
  schedule: "30 1 * * 0"
  timeZone: Etc/UTC
  startingDeadlineSeconds: 3600   # a late run would pause the lock outside the window
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          serviceAccountName: window
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532   # omit on OpenShift
            seccompProfile:
              type: RuntimeDefault
          containers:
          - name: main
            image: DISTLOCK_IMAGE
            command: [kubectl-distlock, pause, staging, --id=window, --for=4h30m, --no-wait, --overwrite]
            resources:
              requests:
                cpu: 10m
                memory: 48Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop: [ALL]
