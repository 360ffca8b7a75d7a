# DistLock, for Kubernetes 1.32 and newer: kubectl apply --server-side -f priority-level.yaml. Generated from config/priority-level by make install-yaml.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  labels:
    app.kubernetes.io/name: distlock
  name: distlock
spec:
  limited:
    lendablePercent: 25
    limitResponse:
      queuing:
        handSize: 6
        queueLengthLimit: 50
        queues: 128
      type: Queue
    nominalConcurrencyShares: 20
  type: Limited
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  labels:
    app.kubernetes.io/name: distlock
  name: distlock
spec:
  distinguisherMethod:
    type: ByUser
  matchingPrecedence: 8000
  priorityLevelConfiguration:
    name: distlock
  rules:
  - nonResourceRules:
    - nonResourceURLs:
      - '*'
      verbs:
      - get
    resourceRules:
    - apiGroups:
      - '*'
      namespaces:
      - distlock-system
      resources:
      - '*'
      verbs:
      - '*'
    - apiGroups:
      - '*'
      clusterScope: true
      namespaces:
      - '*'
      resources:
      - '*'
      verbs:
      - '*'
    subjects:
    - kind: ServiceAccount
      serviceAccount:
        name: distlock-controller-manager
        namespace: distlock-system
  - resourceRules:
    - apiGroups:
      - distlock.dev
      namespaces:
      - '*'
      resources:
      - distlocks
      - distlocks/status
      - lockclaims
      - lockclaims/status
      verbs:
      - get
      - list
      - watch
      - create
      - update
      - patch
      - delete
    subjects:
    - group:
        name: system:authenticated
      kind: Group
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  labels:
    app.kubernetes.io/name: distlock
  name: distlock-leader-election
spec:
  distinguisherMethod:
    type: ByUser
  matchingPrecedence: 150
  priorityLevelConfiguration:
    name: leader-election
  rules:
  - resourceRules:
    - apiGroups:
      - coordination.k8s.io
      namespaces:
      - distlock-system
      resources:
      - leases
      verbs:
      - get
      - create
      - update
    subjects:
    - kind: ServiceAccount
      serviceAccount:
        name: distlock-controller-manager
        namespace: distlock-system
