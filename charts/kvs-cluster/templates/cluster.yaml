apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: {{ .Values.name | default .Release.Name }}
  labels:
    app.kubernetes.io/name: kvs
    app.kubernetes.io/instance: {{ .Values.name | default .Release.Name }}
    helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
    {{- with .Values.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .Values.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- $spec := omit .Values "name" "labels" "annotations" "global" | deepCopy }}
{{- include "cluster.removeEmptyMaps" $spec }}
spec: {{- toYaml $spec | nindent 2 }}
