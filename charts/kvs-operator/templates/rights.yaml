{{- /* Helm deletes only what was once part of the release, so the roles of install.yaml would stay in force. */}}
{{- if and .Release.IsInstall (or .Values.watchNamespaces (not .Values.userRoles)) (include "operator.hasManifestNames" .) }}
{{- if lookup "apps/v1" "Deployment" .Release.Namespace (include "kvs.name" .) }}
{{- fail "The roles of install.yaml would be left behind. Take the operator over without watchNamespaces and userRoles, and then set them with `helm upgrade`." }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "kvs.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "operator.leaseRole" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, watch, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "operator.leaseRole" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "operator.leaseRole" . }}
subjects: {{- include "operator.subject" . | nindent 0 }}
{{- if not .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "operator.clusterRole" . }}
  labels: {{- include "operator.labels" . | nindent 4 }}
rules:
{{ .Files.Get "files/permissions.yaml" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "operator.clusterRole" . }}
  labels: {{- include "operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "operator.clusterRole" . }}
subjects: {{- include "operator.subject" . | nindent 0 }}
{{- end }}
{{- range .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "operator.everywhere" $ }}
  namespace: {{ . }}
  labels: {{- include "operator.labels" $ | nindent 4 }}
rules:
{{ $.Files.Get "files/permissions.yaml" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "operator.everywhere" $ }}
  namespace: {{ . }}
  labels: {{- include "operator.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "operator.everywhere" $ }}
subjects: {{- include "operator.subject" $ | nindent 0 }}
{{- end }}
