apiVersion: v1
kind: ServiceAccount
metadata: {{- include "edge.metadata" . | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "edge.metadata" . | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "edge.selector" . | nindent 6 }}
  updateStrategy: {{ .Values.updateStrategy | default (include "edge.updateStrategy" . | fromYaml) | toJson }}
  template:
    metadata:
      labels: {{- merge (include "edge.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        # Each pod keeps the settings that it was created with. A changed ConfigMap would reach all machines at once.
        kvs.kalzu.dev/config: {{ include "edge.config" . | toJson }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "kvs.name" . | quote }}
      enableServiceLinks: false
      {{- range $field := list "imagePullSecrets" "tolerations" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      nodeSelector: {{ merge (dict) (.Values.nodeSelector | default dict) (dict "kubernetes.io/os" "linux") | toJson }}
      affinity: {{ .Values.affinity | default (include "edge.affinity" . | fromYaml) | toJson }}
      securityContext: {{ .Values.podSecurityContext | default (include "edge.securityContext" . | fromYaml) | toJson }}
      containers:
      - name: kvs
        image: {{ .Values.image | default (printf "kvs:%s" .Chart.AppVersion) | quote }}
        # The registry may be unreachable together with the hub.
        imagePullPolicy: IfNotPresent
        args: [run, /etc/kvs/config/config.yaml]
        env:
        - name: KVS__NODE_ID
          valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
        # Machines that are cloned from one disk, or share a file system, must not share a store.
        - name: KVS__DATA_DIR
          value: /data/$(KVS__NODE_ID)
        # With an IPv6 address here, the node also listens on IPv6.
        - name: KVS__ADVERTISE_ADDRESS
          valueFrom: { fieldRef: { fieldPath: status.podIP } }
        # Readers need no token, and the Service keeps their requests on this machine. They could not verify a certificate either,
        # since each machine has a store and a CA of its own. Unlike a setting in the file, this also suits an image of 0.5.
        - name: KVS_ALLOW_PLAIN_HTTP
          value: "true"
        ports:
        - { name: client, containerPort: 8080, protocol: TCP }
        # A new pod is not ready until it has once been in sync with the hub, so a faulty update stops here. It is never
        # restarted for that, because it serves its data meanwhile.
        startupProbe:
          exec: { command: [kvs, edge, status] }
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 2147483647
        readinessProbe:
          httpGet: { path: /readyz, port: client }
          periodSeconds: 2
          timeoutSeconds: 3
        livenessProbe:
          httpGet: { path: /livez, port: client }
          timeoutSeconds: 5
          failureThreshold: 6
        resources: {{ toJson .Values.resources }}
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: { drop: [ALL] }
          seccompProfile: { type: RuntimeDefault }
        volumeMounts:
        - { name: data, mountPath: /data }
        - { name: config, mountPath: /etc/kvs/config, readOnly: true }
        - { name: hub, mountPath: /etc/kvs/hub, readOnly: true }
        - { name: token, mountPath: /var/run/secrets/kvs, readOnly: true }
        {{- $connection := include "edge.connection" . }}
        {{- if $connection }}
        - { name: connection, mountPath: /etc/kvs/connection, readOnly: true }
        {{- end }}
      volumes:
      - name: data
        {{- if .Values.hostPath }}
        hostPath:
          path: {{ printf "%s/%s/%s" .Values.hostPath .Release.Namespace (include "kvs.name" .) | quote }}
          type: DirectoryOrCreate
        {{- else }}
        emptyDir: {}
        {{- end }}
      - name: config
        downwardAPI:
          items:
          - { path: config.yaml, fieldRef: { fieldPath: "metadata.annotations['kvs.kalzu.dev/config']" } }
      - name: hub
        secret:
          secretName: {{ required "set hub.secretName to the Secret with the output of `kvs edge invite --shared`" .Values.hub.secretName | quote }}
          items:
          - { key: {{ .Values.hub.key | quote }}, path: invitation }
      {{- with $connection }}
      - name: connection
        {{- . | nindent 8 }}
      {{- end }}
      - name: token
        projected:
          sources:
          - serviceAccountToken: { audience: {{ .Values.hub.audience | quote }}, path: token, expirationSeconds: 3600 }
