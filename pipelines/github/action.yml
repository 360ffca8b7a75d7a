name: DistLock
description: Hold a DistLock for the rest of the job. Requires a kubeconfig, and installs kubectl-distlock if it is missing.
inputs:
  lock:
    description: The name of the lock, or several names separated by commas.
    required: true
  namespace:
    description: The namespace of the lock. Defaults to that of the context.
  context:
    description: The kubeconfig context. Defaults to the current one.
  reason:
    description: Why the lock is held, cut to 200 characters. Defaults to the repository, workflow and ref.
  wait:
    description: How long to wait for the lock, such as 30m. By default, until the job times out.
  ttl:
    description: How long the hold outlasts a killed runner, or one that can't reach the cluster.
    default: 2m
outputs:
  token:
    description: The fencing token. Later steps also get it as DISTLOCK_FENCING_TOKEN.
  slot:
    description: The assigned slots, if the lock has any.
runs:
  using: node24
  main: main.js
  post: post.js
  post-if: always()
branding:
  icon: lock
  color: blue
