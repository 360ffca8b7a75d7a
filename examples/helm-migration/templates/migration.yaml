apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-migration
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    # hook-failed deletes a Job that is still waiting when Helm times out, so that it cannot run after the rollback.
    helm.sh/hook-delete-policy: before-hook-creation,hook-failed
    helm.sh/hook-output-log-policy: hook-failed
    distlock.dev/lock: {{ .Values.lock.name | quote }}
    distlock.dev/wait-timeout: {{ .Values.migration.waitTimeout | quote }}
spec:
  activeDeadlineSeconds: {{ .Values.migration.activeDeadlineSeconds }}
  template:
    spec:
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532   # omit on OpenShift
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: migration
        image: {{ .Values.migration.image | quote }}
        command: {{ toJson .Values.migration.command }}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
