# Permissions for the leader election Lease and its events.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: distlock-leader-election-role
  namespace: distlock-system
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [distlock-controller-manager.distlock.dev]
  verbs: [get, update]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: distlock-leader-election-rolebinding
  namespace: distlock-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: distlock-leader-election-role
subjects:
- kind: ServiceAccount
  name: distlock-controller-manager
  namespace: distlock-system
