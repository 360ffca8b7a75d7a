# Runs the migration that the pods in shop.yaml wait for. Put in your own image and command.
# See docs/services/migration-job.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate-release-1
  labels:
    app: shop-migration
  annotations:
    distlock.dev/lock: migrations
    distlock.dev/once: schema-42
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 1800
  template:
    spec:
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532   # omit on OpenShift
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: main
        image: example.com/shop:1
        command: [/shop, migrate]
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
