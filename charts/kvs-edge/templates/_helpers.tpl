{{- define "edge.selector" -}}
app.kubernetes.io/name: kvs-edge
app.kubernetes.io/instance: {{ include "kvs.name" . | quote }}
{{- end }}

{{- define "edge.metadata" -}}
name: {{ include "kvs.name" . | quote }}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "edge.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ include "kvs.chart" . }}
{{- end }}

{{- define "edge.defaultSettings" -}}
block_cache: 8MiB
write_buffer: 4MiB
digest_leaves: 65536
audit_segment: 4096
audit_max_size: 16MiB
{{- end }}

{{- define "edge.managedSettings" -}}
bind_address: "0.0.0.0"
port: 8080
edge_file: /etc/kvs/hub/invitation
clustering_enabled: false
allow_anonymous_read: true
{{- if .Values.sharePrivateKeys }}
share_private_copies: true
{{- end }}
{{- end }}

{{/* The edges of release 0.5 serve private keys to all readers, and only a person knows whether any application needs them. */}}
{{- define "edge.checkUpgrade" -}}
{{- if and .Release.IsUpgrade (kindIs "invalid" .Values.sharePrivateKeys) }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "kvs.name" .) }}
{{- if regexMatch "^0\\.[0-5]\\." (dig "metadata" "labels" "app.kubernetes.io/version" "" $installed) }}
{{- fail "the edges no longer serve private keys, such as the secrets of `kvs apply`, by default: set sharePrivateKeys=true if pods read any from them, and otherwise sharePrivateKeys=false" }}
{{- end }}
{{- end }}
{{- end }}

{{- define "edge.config" -}}
{{- include "edge.checkUpgrade" . }}
{{- $managed := include "edge.managedSettings" . | fromYaml }}
{{- range concat (keys $managed) (list "node_id" "data_dir" "advertise_address" "tls" "allow_plain_http") }}
{{- if hasKey $.Values.config . }}
{{- fail (printf "config.%s is managed by the chart: remove it" .) }}
{{- end }}
{{- end }}
{{- mergeOverwrite (include "edge.defaultSettings" . | fromYaml) .Values.config $managed | toPrettyJson }}
{{- end }}
