# Add this to each Flux Kustomization that waits for a gated Job, and the healthCheckExprs to each HelmRelease that has one.
# By default, Flux reports a suspended Job as ready, even if it is waiting for a lock. Suspended Jobs without a lock stay ready.
spec:
  # Without an account, a Kustomization ignores the expressions. This is Flux's own, in flux-system. If the Kustomization
  # has one already, keep that.
  serviceAccountName: kustomize-controller
  healthCheckExprs:
  - apiVersion: batch/v1
    kind: Job
    failed: has(status.conditions) && status.conditions.exists(c, c.type == 'Failed' && c.status == 'True')
    current: >-
      has(status.conditions) && status.conditions.exists(c, c.type == 'Complete' && c.status == 'True')
      || spec.suspend && !(has(metadata.annotations) && 'distlock.dev/lock' in metadata.annotations)
