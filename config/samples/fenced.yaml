# An object that is protected by a fencing token. With config/fence installed, the API server rejects a write that lowers
# or removes the token. To write it from a Job that holds the lock:
#   kubectl patch configmap report --type=merge -p "{
#     \"metadata\": {\"annotations\": {\"fence.distlock.dev/token\": \"$DISTLOCK_FENCING_TOKEN\"}},
#     \"data\": {\"total\": \"$total\"}}"
apiVersion: v1
kind: ConfigMap
metadata:
  name: report
  labels:
    fence.distlock.dev/fenced: "true"
