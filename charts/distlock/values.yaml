# Values of the chart. values.schema.json checks them. docs/getting-started/install.md in the repository tells how to install it.

image:
  repository: ghcr.io/distlock-dev/distlock
  tag: ""        # by default, the version of the chart's release
  digest: ""     # sha256:…, instead of the tag
  pullPolicy: "" # by default, as Kubernetes decides
imagePullSecrets: [] # such as [{name: registry}]

# What holds a Job back until it has its lock. `policy` needs Kubernetes 1.36, and `webhook` needs a way from the API server to
# the controller's pods. `auto` takes the policy if Kubernetes has it.
gate: auto
webhook:
  port: 9443 # of the controller's pods

replicas: 2 # one leads, and the other one goes on at once if it dies
resources:
  requests: {cpu: 100m, memory: 96Mi}
  limits: {memory: 512Mi}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
topologySpreadConstraints: # the labelSelector is added
- topologyKey: kubernetes.io/hostname
  maxSkew: 1
  whenUnsatisfiable: ScheduleAnyway
podDisruptionBudget:
  enabled: true

labels: {}         # for every object
podLabels: {}      # for the controller's pods
podAnnotations: {} # for the controller's pods
args: []           # more flags of the controller, such as [--zap-log-level=debug]

# These need the Prometheus operator. The service account of Prometheus must be bound to the ClusterRole
# distlock-metrics-reader. Set the labels by which your Prometheus or Grafana finds them under `labels` above.
serviceMonitor:
  enabled: false
alerts:
  enabled: false
# A ConfigMap for the sidecar of Grafana's chart.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}
