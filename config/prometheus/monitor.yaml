# Scrapes every replica over HTTPS, with the service account of Prometheus.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: distlock-controller-manager
  namespace: distlock-system
  labels:
    app.kubernetes.io/name: distlock
    app.kubernetes.io/component: controller-manager
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: distlock
      app.kubernetes.io/component: controller-manager
  endpoints:
  - port: https
    path: /metrics
    scheme: https
    # The alerts about a lock need a scrape at least once a minute, whatever the default of Prometheus is.
    interval: 30s
    # Keep the lock's namespace in the `namespace` label.
    honorLabels: true
    bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
    tlsConfig:
      # The controller generates a self-signed certificate at each start.
      insecureSkipVerify: true
