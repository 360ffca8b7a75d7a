apiVersion: v1
kind: Service
metadata:
  name: distlock-controller-manager-metrics
  namespace: distlock-system
  labels:
    app.kubernetes.io/name: distlock
    app.kubernetes.io/component: controller-manager
spec:
  selector:
    app.kubernetes.io/name: distlock
    app.kubernetes.io/component: controller-manager
  publishNotReadyAddresses: true # the metrics show why a replica is unready
  ports:
  - name: https
    port: 8443
    targetPort: metrics
