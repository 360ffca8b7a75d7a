apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: nightly
spec:
  remember: 100   # the number of successful runs that the lock records
  leaseDurationSeconds: 120   # a run survives an API server outage of a minute
