# Add this to each Flux Kustomization that waits for a gated Job. By default, Flux reports a suspended Job as ready, even if
# it is waiting for a lock. Suspended Jobs without a lock stay ready.
spec:
  healthCheckExprs:
  - apiVersion: batch/v1
    kind: Job
    failed: has(status.conditions) && status.conditions.exists(c, c.type == 'Failed' && c.status == 'True')
    current: >-
      has(status.conditions) && status.conditions.exists(c, c.type == 'Complete' && c.status == 'True')
      || spec.suspend && !(has(metadata.annotations) && 'distlock.dev/lock' in metadata.annotations)
