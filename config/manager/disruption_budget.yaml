# Keeps one replica running during node drains. Unready replicas do not block a drain.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: distlock-controller-manager
  namespace: distlock-system
  annotations:
    downscaler/exclude: "true" # with maxUnavailable set to zero, no drain could evict the controller
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: distlock
      app.kubernetes.io/component: controller-manager
