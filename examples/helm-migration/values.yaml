lock:
  # Create this DistLock before you install the chart, outside the release.
  name: database
migration:
  image: busybox:1.37
  # The command runs for every release, so it must skip the migrations that the database already has.
  command: [sh, -c, 'echo migrating with token $DISTLOCK_FENCING_TOKEN']
  # Keep the sum below Helm's --timeout (5m by default), so that the Job ends before Helm rolls back.
  waitTimeout: 2m
  activeDeadlineSeconds: 120
