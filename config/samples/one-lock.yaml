# Permissions for an application that acquires only the lock reports. For more locks, list their names. For every lock in
# the namespace, bind the ClusterRole distlock-holder-role instead. See docs/operations/rbac.md for the limits of
# resourceNames.
#
# If several clients use the lock as a semaphore or for leader election, add patch to the verbs for lockclaims.
# Without it, requests can time out while permits are free, and dead waiters stay in the queue.
# With it, the application can release other clients' holds, unless you enforce hold ownership.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: report-service
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hold-reports
rules:
- apiGroups: [distlock.dev]
  resources: [distlocks]
  resourceNames: [reports]
  verbs: [get, list, watch] # list and watch with the field selector metadata.name=reports
- apiGroups: [distlock.dev]
  resources: [distlocks/status]
  resourceNames: [reports]
  verbs: [get, update, patch]
- apiGroups: [distlock.dev]
  resources: [lockclaims]
  verbs: [create, get, list, watch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: report-service-holds-reports
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hold-reports
subjects:
- kind: ServiceAccount
  name: report-service
