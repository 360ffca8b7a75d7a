# Requires the Prometheus operator's CRDs, so config/default does not include it. Bind the service account of Prometheus
# to the ClusterRole distlock-metrics-reader.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- monitor.yaml
- rules.yaml
