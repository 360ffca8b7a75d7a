# Roles for users and applications. The first two are aggregated into the built-in view, edit and admin roles.
# Writing distlocks/status acquires and releases locks, so edit can use kubectl distlock run. Bind an application's
# service account to distlock-holder-role, which cannot change a lock's spec.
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
# In a namespace that enforces hold ownership (config/policy/guard-holds.yaml), this role also allows releasing and
# revoking other holders' holds.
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
  verbs: [get, list, watch, create, patch, delete]
---
# For the service account of a member cluster (docs/locks/multi-cluster.md). When bound in that member's namespace, it
# grants access only to the member's own claims.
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
