apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: orders
spec:
  perKey: true
