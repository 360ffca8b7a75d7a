# Bounds what one namespace can store, and with it the controller's memory.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: distlock
spec:
  hard:
    # Each per-key lock counts until it has been idle for an hour, so this allows fewer than 200 new keys per hour. Further
    # requests fail with ErrTooManyKeys. With "6000", the controller deletes idle keys before the quota is reached,
    # except in a burst of new keys. See docs/operations/shared-clusters.md.
    count/distlocks.distlock.dev: "200"
    count/lockclaims.distlock.dev: "500"
    count/jobs.batch: "1000" # includes waiting and finished Jobs
    count/cronjobs.batch: "500"
