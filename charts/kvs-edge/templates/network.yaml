{{- if not .Values.anonymousReaders }}
{{- fail "set anonymousReaders to the pods that may read all pulled keys without a token, such as [{podSelector: {}}] for this namespace" }}
{{- end }}
apiVersion: v1
kind: Service
metadata: {{- include "edge.metadata" . | nindent 2 }}
spec:
  internalTrafficPolicy: Local
  # With hostPath, a machine has one pod, which serves its data even if it is not ready for lack of the hub.
  publishNotReadyAddresses: {{ not (empty .Values.hostPath) }}
  selector: {{- include "edge.selector" . | nindent 4 }}
  ports:
  - { name: client, port: 8080, targetPort: client }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "edge.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "edge.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
  - from: {{ toJson .Values.anonymousReaders }}
    ports:
    - { port: 8080, protocol: TCP }
  # Only the invitation has the address of the hub. The DNS of OpenShift uses port 5353.
  egress:
  - ports:
    - { protocol: TCP }
    - { port: 53, protocol: UDP }
    - { port: 5353, protocol: UDP }
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- merge (include "edge.metadata" . | fromYaml) (pick .Values.monitoring "labels") | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "edge.selector" . | nindent 6 }}
  endpoints:
  - { port: client, path: /metrics }
{{- end }}
