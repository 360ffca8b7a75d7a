# The policies identify the controller by this account: system:serviceaccount:distlock-system:distlock-controller-manager.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: distlock-controller-manager
  namespace: distlock-system
