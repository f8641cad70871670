{{- if .Values.userRoles }}
# Who may view a namespace may view its clusters; who may edit it may change them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "operator.userRolePrefix" . }}-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    {{- include "operator.labels" . | nindent 4 }}
rules:
- apiGroups: [kvs.kalzu.dev]
  resources: [kvsclusters, kvsbackups, kvsbackupschedules, kvsusers, kvsconfigmaps]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "operator.userRolePrefix" . }}-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    {{- include "operator.labels" . | nindent 4 }}
rules:
- apiGroups: [kvs.kalzu.dev]
  resources: [kvsclusters, kvsclusters/scale, kvsbackups, kvsbackupschedules, kvsusers, kvsconfigmaps]
  verbs: [create, update, patch, delete]
{{- end }}
