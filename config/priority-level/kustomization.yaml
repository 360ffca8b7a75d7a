# Optional, because some managed clusters reject these kinds: kubectl apply --server-side -k config/priority-level.
# See docs/operations/production.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- priority_level.yaml
- leader_election.yaml
# GKE is reported to deny a FlowSchema whose level does not exist yet, and the default order starts with the FlowSchemas.
sortOptions:
  order: fifo
labels:
- pairs:
    app.kubernetes.io/name: distlock
