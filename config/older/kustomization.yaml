# For Kubernetes 1.32 to 1.35: kubectl apply --server-side -k config/older. Unlike in config/default, the controller
# serves the gate as a webhook.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../crd
- ../rbac
- policy
- ../manager
# With the Prometheus operator:
# - ../prometheus
labels:
- pairs:
    app.kubernetes.io/name: distlock
