{{- define "distlock.labels" -}}
{{- $own := dict "app.kubernetes.io/name" "distlock" "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/managed-by" .Release.Service }}
{{- $_ := set $own "app.kubernetes.io/version" .Chart.AppVersion }}
{{- $_ := set $own "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_") }}
{{- toYaml (merge $own (omit .Values.labels "app.kubernetes.io/component")) }}
{{- end }}

{{- /* The controller's pods, for every selector. */ -}}
{{- define "distlock.selector" -}}
app.kubernetes.io/name: distlock
app.kubernetes.io/component: controller-manager
{{- end }}

{{- define "distlock.image" -}}
{{- with .Values.image -}}
{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ include "distlock.tag" .tag | default $.Chart.AppVersion }}{{ end }}
{{- end }}
{{- end }}

{{- /* Helm reads an unquoted number in a values file as a float, which prints with an exponent and turns 1.10 into 1.1. */ -}}
{{- define "distlock.tag" -}}
{{- if not (kindIs "float64" .) }}{{ . | default "" }}
{{- else if and (eq . (floor .)) (lt . 1e15) }}{{ int64 . }}
{{- else }}{{ fail (printf "\n\nimage.tag: %v was read as a number and may have lost digits: put it in quotes" .) }}
{{- end }}
{{- end }}

{{- /*
True if KubeVersion may be Helm's default instead of the cluster's version. Without a cluster, Helm lists no kinds, and
assumes patch 0 of the Kubernetes release that it was built with: 1.34 for Helm 3.19 and 4.0.
*/ -}}
{{- define "distlock.versionIsUnknown" -}}
{{- if not (.Capabilities.APIVersions.Has "batch/v1/Job") }}
{{- $helm := .Capabilities.HelmVersion | toJson | fromJson }}
{{- $default := $helm.kube_client_version | default (printf "v1.%d" (add 15 (regexFind "[.][0-9]+" (toString $helm.version) | trimPrefix "."))) }}
{{- if eq .Capabilities.KubeVersion.Version (print $default ".0") }}true{{ end }}
{{- end }}
{{- end }}

{{- /*
True if Kubernetes is known to have MutatingAdmissionPolicy. The webhook works on every version. The version decides only
if the kinds are not listed, because a server emulates the previous version during a two-step upgrade.
*/ -}}
{{- define "distlock.hasPolicies" -}}
{{- if .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy" }}
{{- if .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy" }}true{{ end }}
{{- else if and (semverCompare ">=1.36.0-0" .Capabilities.KubeVersion.Version) (not (include "distlock.versionIsUnknown" .)) }}true{{ end }}
{{- end }}

{{- /* Which gate is wanted: policy or webhook. */ -}}
{{- define "distlock.gate" -}}
{{- if ne (.Values.gate | default "auto") "auto" }}{{ .Values.gate }}{{ else if include "distlock.hasPolicies" . }}policy{{ else }}webhook{{ end }}
{{- end }}

{{- /*
True if the policies belong to this revision. If the other gate is wanted, they stay until the webhook works: the
controller's pods are ready, and it has written into the webhook's configuration which certificates to trust.
*/ -}}
{{- define "distlock.gate.policy" -}}
{{- if eq (include "distlock.gate" .) "policy" }}true
{{- else if include "distlock.hasPolicies" . }}
{{- if lookup "admissionregistration.k8s.io/v1" "MutatingAdmissionPolicyBinding" "" "distlock-gate-jobs" }}
{{- $webhook := lookup "admissionregistration.k8s.io/v1" "MutatingWebhookConfiguration" "" "distlock-gate" }}
{{- $controller := lookup "apps/v1" "Deployment" .Release.Namespace "distlock-controller-manager" }}
{{- if not (and (dig "status" "readyReplicas" 0 $controller) (dig "clientConfig" "caBundle" "" (first (dig "webhooks" (list dict) $webhook)))) }}true{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* True if the webhook belongs to this revision. If the other gate is wanted, it stays until the policies are there. */ -}}
{{- define "distlock.gate.webhook" -}}
{{- if eq (include "distlock.gate" .) "webhook" }}true
{{- else if lookup "admissionregistration.k8s.io/v1" "MutatingWebhookConfiguration" "" "distlock-gate" }}
{{- if not (include "distlock.hasPolicies" .) }}true
{{- else if not (lookup "admissionregistration.k8s.io/v1" "MutatingAdmissionPolicyBinding" "" "distlock-gate-jobs") }}true{{ end }}
{{- end }}
{{- end }}

{{- /* Fails if DistLock runs in this cluster already, and not as this release. */ -}}
{{- define "distlock.onlyOne" -}}
{{- $binding := lookup "rbac.authorization.k8s.io/v1" "ClusterRoleBinding" "" "distlock-manager-rolebinding" }}
{{- if $binding }}
{{- $namespace := (first $binding.subjects).namespace }}
{{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $binding }}
{{- if and $release (or (ne $release .Release.Name) (ne $namespace .Release.Namespace)) }}
{{- fail (printf "\n\nDistLock is already installed as Helm release %q in namespace %q. A cluster can have only one installation. To change it: helm upgrade %s -n %s" $release $namespace $release $namespace) }}
{{- else if ne $namespace .Release.Namespace }}
{{- fail (printf "\n\nDistLock is already installed in namespace %q, and a cluster can have only one installation. To have Helm manage it, use the chart of the installed version: helm install %s -n %s --take-ownership (with Helm 4, add --server-side=false)" $namespace .Release.Name $namespace) }}
{{- end }}
{{- end }}
{{- end }}
