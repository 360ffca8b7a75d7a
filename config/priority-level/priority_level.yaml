# Gives requests for locks their own share of the API server. Otherwise they wait in workload-low, behind the requests
# of every other service account, and a holder whose renewals are late must stop.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: distlock
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 20 # GKE is reported to have only 30 to spare
    # A lent seat returns only after up to ten seconds, which is most of a lease. The other seats serve renewals until then.
    lendablePercent: 25
    limitResponse:
      type: Queue
      queuing: # as in workload-low
        queues: 128
        handSize: 6
        queueLengthLimit: 50
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: distlock
spec:
  priorityLevelConfiguration:
    name: distlock
  # After the schemas for Kubernetes' own components, and before service-accounts (9000) and global-default (9900).
  matchingPrecedence: 8000
  distinguisherMethod:
    type: ByUser
  rules:
  # Users' kustomizations for another namespace rewrite the first subject and the first namespace of this first rule.
  - subjects:
    - kind: ServiceAccount
      serviceAccount:
        namespace: distlock-system
        name: distlock-controller-manager
    resourceRules:
    - apiGroups: ["*"]
      resources: ["*"]
      verbs: ["*"]
      namespaces: [distlock-system]
    - apiGroups: ["*"]
      resources: ["*"]
      verbs: ["*"]
      namespaces: ["*"]
      clusterScope: true
    nonResourceRules: # the controller reads the API server's clock from /version
    - nonResourceURLs: ["*"]
      verbs: [get]
  # Clients. A request for all namespaces comes from a dashboard or a backup, and keeps its usual level.
  - subjects:
    - kind: Group
      group:
        name: system:authenticated
    resourceRules:
    - apiGroups: [distlock.dev]
      resources: [distlocks, distlocks/status, lockclaims, lockclaims/status]
      verbs: [get, list, watch, create, update, patch, delete]
      namespaces: ["*"]
