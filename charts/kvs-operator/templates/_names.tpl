{{/*
Not empty if the objects have the names and the selector of install.yaml. Those differ from the chart's own, both are in
use, and a Deployment's selector and a binding's role cannot be changed. So a Deployment that exists decides. Where Helm
cannot look it up, as in `helm template`, the value does.
*/}}
{{- define "operator.hasManifestNames" -}}
{{- with lookup "apps/v1" "Deployment" .Release.Namespace (include "kvs.name" .) }}
{{- if not (hasKey .spec.selector.matchLabels "app.kubernetes.io/instance") }}true{{ end }}
{{- else }}
{{- if .Values.manifestNames }}true{{ end }}
{{- end }}
{{- end }}

{{/* The NetworkPolicies of clusters know the operator by the first label. */}}
{{- define "operator.selector" -}}
app.kubernetes.io/name: kvs-operator
{{- if not (include "operator.hasManifestNames" .) }}
app.kubernetes.io/instance: {{ include "kvs.name" . }}
{{- end }}
{{- end }}

{{/* install.yaml must not claim that Helm manages it. Helm adds that label to its objects in any case. */}}
{{- define "operator.labels" -}}
{{ include "operator.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- if not (include "operator.hasManifestNames" .) }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ include "kvs.chart" . }}
{{- end }}
{{- end }}

{{/* The name of what is outside the release's namespace, which two releases must not have in common. */}}
{{- define "operator.everywhere" -}}
{{ printf "%s-%s" .Release.Namespace (include "kvs.name" .) | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "operator.clusterRole" -}}
{{ if include "operator.hasManifestNames" . }}{{ include "kvs.name" . }}{{ else }}{{ include "operator.everywhere" . }}{{ end }}
{{- end }}

{{- define "operator.leaseRole" -}}
{{ include "kvs.name" . }}{{ if not (include "operator.hasManifestNames" .) }}-lease{{ end }}
{{- end }}

{{- define "operator.userRolePrefix" -}}
{{ if include "operator.hasManifestNames" . }}kvs{{ else }}{{ include "operator.everywhere" . }}{{ end }}
{{- end }}

{{- define "operator.subject" -}}
- kind: ServiceAccount
  name: {{ include "kvs.name" . }}
  namespace: {{ .Release.Namespace }}
{{- end }}
