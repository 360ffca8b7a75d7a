# Lets the metrics endpoint authenticate and authorize its callers through the API server.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: distlock-metrics-auth-role
rules:
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: distlock-metrics-auth-rolebinding
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: distlock-metrics-auth-role
subjects:
- kind: ServiceAccount
  name: distlock-controller-manager
  namespace: distlock-system
---
# Bind this role to the service account of your metrics collector.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: distlock-metrics-reader
rules:
- nonResourceURLs: [/metrics]
  verbs: [get]
