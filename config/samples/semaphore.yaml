# A semaphore for up to four concurrent downloads. A large download takes two permits.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: downloads
spec:
  capacity: 4
---
apiVersion: batch/v1
kind: Job
metadata:
  name: big-download
  annotations:
    distlock.dev/lock: downloads
    distlock.dev/permits: "2"
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: download
        image: busybox:1.37
        command: [sleep, "30"]
