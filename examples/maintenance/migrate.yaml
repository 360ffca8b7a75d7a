# A Job that leaves its lock paused if it fails. Put in your own image, command and resources.
# Create the lock and apply pipelines/role.yaml first. See docs/locks/pause.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: migrate
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: migrate-pauses-locks
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: distlock-pipeline
subjects:
- kind: ServiceAccount
  name: migrate
---
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations:
    distlock.dev/lock: staging
    distlock.dev/mode: Exclusive
spec:
  backoffLimit: 1
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: migrate
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532   # omit on OpenShift
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      - name: copy-plugin
        image: DISTLOCK_IMAGE
        command: [kubectl-distlock, copy, /distlock]
        resources:
          requests:
            cpu: 10m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: distlock
          mountPath: /distlock
      containers:
      - name: main
        image: example.com/shop:1
        command: [sh, -ec]
        args:
        - |
          /distlock/kubectl-distlock pause staging --id migration --overwrite \
            --reason "job/migrate is running or has failed. Repair the data before you resume"
          /shop migrate
          /distlock/kubectl-distlock resume staging --id migration
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: distlock
          mountPath: /distlock
          readOnly: true
      volumes:
      - name: distlock
        emptyDir: {}
