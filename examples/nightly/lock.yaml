# The ten-minute cooldown makes a server whose clock is behind by less than that skip the run.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata: {name: nightly}
spec: {minHoldSeconds: 600}
