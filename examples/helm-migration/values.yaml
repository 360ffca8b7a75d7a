lock:
  name: database
  # Set this to false, and manage the lock separately, if the chart is rendered without cluster access (Argo CD, helm template).
  create: true
migration:
  schemaVersion: "42" # the migration runs once for each value
  image: busybox:1.37
  command: [sh, -c, 'echo migrating with token $DISTLOCK_FENCING_TOKEN']
  # Keep the sum below Helm's --timeout (5m by default), so that the Job ends before Helm rolls back.
  waitTimeout: 2m
  activeDeadlineSeconds: 120
