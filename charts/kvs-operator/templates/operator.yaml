apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "kvs.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- include "operator.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "operator.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "kvs.name" . }}
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
      - name: operator
        image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | toYaml }}
        {{- with .Values.image.pullPolicy }}
        imagePullPolicy: {{ . }}
        {{- end }}
        env:
        - name: POD_NAME
          valueFrom: { fieldRef: { fieldPath: metadata.name } }
        - name: POD_NAMESPACE
          valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
        - name: KVS_OPERATOR_NODE_IMAGE
          value: {{ .Values.nodeImage | default (printf "kvs:%s" .Chart.AppVersion) | toYaml }}
        {{- /* The default is left out, so that install.yaml does not conflict with `kubectl set env`. */}}
        {{- if ne .Values.log.filter "info" }}
        - name: KVS_OPERATOR_LOG
          value: {{ .Values.log.filter | quote }}
        {{- end }}
        {{- if .Values.log.json }}
        - name: KVS_OPERATOR_LOG_JSON
          value: "true"
        {{- end }}
        {{- with .Values.watchNamespaces }}
        - name: KVS_OPERATOR_WATCH_NAMESPACES
          value: {{ join "," . | quote }}
        {{- end }}
        ports:
        - { name: health, containerPort: 8081 }
        livenessProbe: { httpGet: { path: /livez, port: health } }
        readinessProbe: { httpGet: { path: /readyz, port: health } }
        resources: {{- toYaml .Values.resources | nindent 10 }}
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: { drop: [ALL] }
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "operator.selector" . | nindent 18 }}
        {{- end }}
