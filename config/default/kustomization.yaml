# Install with: kubectl apply --server-side -k config/default. The resources have their full names and namespaces, so this
# file sets no prefix or namespace.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../crd
- ../rbac
- ../policy
- ../manager
# With the Prometheus operator:
# - ../prometheus
labels:
- pairs:
    app.kubernetes.io/name: distlock
