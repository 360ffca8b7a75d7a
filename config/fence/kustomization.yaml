# Not part of config/default: kubectl apply --server-side -k config/fence. See docs/locks/fencing.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- policy.yaml
