# The Secret with the webhook's certificates, and the controller's permissions to issue and renew them.
apiVersion: v1
kind: Secret
metadata:
  name: distlock-gate
  namespace: distlock-system
type: Opaque
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: distlock-gate
  namespace: distlock-system
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [distlock-gate]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: distlock-gate
  namespace: distlock-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: distlock-gate
subjects:
- kind: ServiceAccount
  name: distlock-controller-manager
  namespace: distlock-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: distlock-gate
rules:
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  resourceNames: [distlock-gate]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: distlock-gate
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: distlock-gate
subjects:
- kind: ServiceAccount
  name: distlock-controller-manager
  namespace: distlock-system
