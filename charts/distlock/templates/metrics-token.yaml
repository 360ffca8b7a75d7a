{{- if and .Values.serviceMonitor.enabled .Values.serviceMonitor.tokenSecret }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: distlock-metrics-scraper
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "distlock.labels" . | nindent 4 }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: distlock-metrics-scraper
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "distlock.labels" . | nindent 4 }}
  annotations:
    kubernetes.io/service-account.name: distlock-metrics-scraper
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: distlock-metrics-scraper
  labels:
    {{- include "distlock.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: distlock-metrics-reader
subjects:
- kind: ServiceAccount
  name: distlock-metrics-scraper
  namespace: {{ .Release.Namespace }}
{{- end }}
