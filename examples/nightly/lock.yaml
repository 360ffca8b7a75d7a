# The ten-minute cooldown makes a server that starts less than ten minutes late skip the run, even if the run has failed.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata: {name: nightly}
spec: {minHoldSeconds: 600}
