# Three parallel pods that acquire the lock one at a time. The Job itself is not gated. Its service account and
# permissions are in config/samples/one-lock.yaml, and the lock is in lock.yaml.
apiVersion: batch/v1
kind: Job
metadata:
  name: reports
spec:
  completions: 3
  parallelism: 3
  template:
    spec:
      serviceAccountName: report-service
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: report
        image: reports
        # The same as the image's entry point.
        command: [kubectl-distlock, run, reports, --, report.sh]
        env:
        - name: REPORTS
          value: /var/lib/reports/log
        resources:
          requests:   # for the plugin; add what your command needs
            cpu: 10m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: reports
          mountPath: /var/lib/reports
      volumes:
      - name: reports
        persistentVolumeClaim:
          claimName: reports
