# The permissions that a pipeline needs to hold locks in one namespace. It can't change a lock or write its status.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: distlock-pipeline
rules:
- apiGroups: [distlock.dev]
  resources: [distlocks]
  verbs: [get]
- apiGroups: [distlock.dev]
  resources: [lockclaims]
  verbs: [get, list, watch, create, patch, delete]
