{{- /*
The lock is a hook because Helm creates ordinary resources only after the pre-install hooks have finished. It is rendered
only while it is missing, because Helm recreates a hook on every release, which fails if the lock is held or has run-once records.
*/}}
{{- if and .Values.lock.create (not (lookup "distlock.dev/v1alpha1" "DistLock" .Release.Namespace .Values.lock.name)) }}
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: {{ .Values.lock.name | quote }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
{{- end }}
