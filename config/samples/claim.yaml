# A lock request for a script or another workload that is not a Job. Create it, wait with
#   kubectl wait --for=condition=Granted lockclaim/migration
# and delete it when the work is done. The claim's name identifies the holder, so use kubectl create for the claim, which fails
# if someone else is using that name.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: schema
---
apiVersion: distlock.dev/v1alpha1
kind: LockClaim
metadata:
  name: migration
spec:
  lockName: schema
