# Bounds what one namespace can store, and with it the controller's memory.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: distlock
spec:
  hard:
    count/distlocks.distlock.dev: "200" # includes per-key locks
    count/lockclaims.distlock.dev: "500"
    count/jobs.batch: "1000" # includes waiting and finished Jobs
