# No Job acquires or releases a lock without the controller, and before Kubernetes 1.36 none can be created. The built-in
# critical classes need a quota in some clusters.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: distlock-controller
value: 1000000000
description: The DistLock controller.
