# Runs a command under a lock, in an image that lacks the plugin. Put in your own image and command.
# See docs/scripts/commands.md.
apiVersion: v1
kind: Pod
metadata:
  name: reindex
spec:
  restartPolicy: Never
  serviceAccountName: reindex
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532   # omit on OpenShift
    seccompProfile:
      type: RuntimeDefault
  initContainers:
  - name: copy-plugin
    image: DISTLOCK_IMAGE
    command: [kubectl-distlock, copy, /distlock]
    resources:
      requests:
        cpu: 10m
        memory: 48Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop: [ALL]
    volumeMounts:
    - name: distlock
      mountPath: /distlock
  containers:
  - name: main
    image: busybox:1.37
    command: [/distlock/kubectl-distlock, run, ledger, --lease=4m, --wait=1h, --]
    args: [sleep, "5"]   # your whole command, including the image's entry point
    resources:
      requests:   # for the plugin; add what your command needs
        cpu: 10m
        memory: 48Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop: [ALL]
    volumeMounts:
    - name: distlock
      mountPath: /distlock
      readOnly: true
  volumes:
  - name: distlock
    emptyDir: {}
