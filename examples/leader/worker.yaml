# Runs a leader and a standby. Put in your own image.
# See docs/services/leader-election.md.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: worker
  annotations:
    distlock.dev/alert-after: never   # the leader holds, and the standby waits, indefinitely
    helm.sh/resource-policy: keep     # a held lock cannot be deleted, so helm uninstall would fail
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: worker
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: worker-holds-locks
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: distlock-holder-role
subjects:
- kind: ServiceAccount
  name: worker
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: worker
spec:
  maxUnavailable: 1   # a drain never evicts the leader and its standby together
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app: worker
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 2
  selector:
    matchLabels:
      app: worker
  template:
    metadata:
      labels:
        app: worker
    spec:
      serviceAccountName: worker
      terminationGracePeriodSeconds: 30   # longer than your work needs to stop
      topologySpreadConstraints:          # prefer separate nodes for the leader and its standby
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app: worker
        matchLabelKeys: [pod-template-hash]
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532   # omit on OpenShift
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: main
        image: example.com/worker:1
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
