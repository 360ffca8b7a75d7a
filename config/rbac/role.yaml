---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: distlock-manager-role
rules:
- apiGroups:
  - ""
  resources:
  - namespaces
  - pods
  verbs:
  - list
  - watch
- apiGroups:
  - admissionregistration.k8s.io
  resources:
  - mutatingadmissionpolicies
  - mutatingadmissionpolicybindings
  - mutatingwebhookconfigurations
  - validatingadmissionpolicies
  - validatingadmissionpolicybindings
  verbs:
  - list
  - watch
- apiGroups:
  - apiextensions.k8s.io
  resourceNames:
  - distlocks.distlock.dev
  resources:
  - customresourcedefinitions
  verbs:
  - get
- apiGroups:
  - batch
  resources:
  - cronjobs
  verbs:
  - list
  - patch
  - watch
- apiGroups:
  - batch
  resources:
  - jobs
  verbs:
  - delete
  - get
  - list
  - patch
  - watch
- apiGroups:
  - batch
  resources:
  - jobs/status
  verbs:
  - patch
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - distlock-member
  resources:
  - leases
  verbs:
  - get
- apiGroups:
  - distlock.dev
  resources:
  - distlocks
  verbs:
  - create
  - delete
  - get
  - list
  - update
  - watch
- apiGroups:
  - distlock.dev
  resources:
  - distlocks/status
  - lockclaims/status
  verbs:
  - update
- apiGroups:
  - distlock.dev
  resources:
  - lockclaims
  verbs:
  - delete
  - get
  - list
  - watch
- apiGroups:
  - distlock.dev
  resources:
  - lockhistories
  verbs:
  - create
  - get
  - update
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
  - list
