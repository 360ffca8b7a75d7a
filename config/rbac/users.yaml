# What people and programs of a namespace may do. The first two are part of the cluster's own view, edit and admin.
# Writing distlocks/status is taking and giving back a lock, so edit can do it (kubectl distlock run); the account
# of a program that imports the lock package is bound to distlock-holder-role, which cannot change a lock's spec.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: distlock-viewer-role
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [distlock.dev]
  resources: [distlocks, lockclaims, lockhistories]
  verbs: [get, list, watch]
- apiGroups: [distlock.dev]
  resources: [distlocks/status, lockclaims/status] # kubectl patch --subresource=status reads it first
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: distlock-editor-role
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [distlock.dev]
  resources: [distlocks, lockclaims]
  verbs: [create, update, patch, delete, deletecollection]
- apiGroups: [distlock.dev]
  resources: [distlocks/status]
  verbs: [update, patch]
---
# In a namespace where only the holder ends its hold (config/policy/guard-holds.yaml), whoever has this right too may end and
# revoke the holds of others.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: distlock-overseer-role
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [distlock.dev]
  resources: [distlocks]
  verbs: [oversee]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: distlock-holder-role
rules:
- apiGroups: [distlock.dev]
  resources: [distlocks]
  verbs: [get, list, watch]
- apiGroups: [distlock.dev]
  resources: [distlocks/status]
  verbs: [get, update, patch]
- apiGroups: [distlock.dev]
  resources: [lockclaims]
  verbs: [get, list, watch, create, delete]
---
# For the service account of another cluster, whose Jobs take locks of this one (docs/tasks/multi-cluster.md). Bound in a namespace that
# stands for that cluster, it can see and end nothing but what that cluster has asked for.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: distlock-member-role
rules:
- apiGroups: [distlock.dev]
  resources: [lockclaims]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [distlock-member]
  verbs: [get, update]
