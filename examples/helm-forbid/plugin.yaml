# A Helm 4 post-renderer that lets a chart's CronJobs use a lock, by changing concurrencyPolicy from Replace to Forbid.
apiVersion: v1
type: postrenderer/v1
name: forbid
version: 1.0.0
runtime: subprocess
runtimeConfig:
  platformCommand:
  - command: sed
    args: ["/^ *concurrencyPolicy:/s/Replace/Forbid/"]
