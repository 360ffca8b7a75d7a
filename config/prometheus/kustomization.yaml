# Requires the Prometheus operator's CRDs, so config/default does not include it. docs/operations/monitoring.md has the
# permissions and labels that Prometheus needs.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- monitor.yaml
- rules.yaml
