apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: {{ include "kvs.name" . }}
  labels:
    app.kubernetes.io/name: kvs
    app.kubernetes.io/instance: {{ include "kvs.name" . }}
    helm.sh/chart: {{ include "kvs.chart" . }}
    {{- with .Values.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .Values.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- $spec := omit .Values "name" "labels" "annotations" "global" "enabled" | deepCopy }}
{{- include "cluster.removeEmptyMaps" $spec }}
spec: {{- toYaml $spec | nindent 2 }}
