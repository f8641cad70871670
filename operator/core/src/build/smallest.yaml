- apiVersion: v1
  automountServiceAccountToken: false
  kind: ServiceAccount
  metadata:
    labels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/managed-by: kvs-operator
      app.kubernetes.io/name: kvs
    name: db
    namespace: apps
    ownerReferences:
    - apiVersion: kvs.kalzu.dev/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: KvsCluster
      name: db
      uid: u
- apiVersion: v1
  kind: Service
  metadata:
    labels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/managed-by: kvs-operator
      app.kubernetes.io/name: kvs
      kvs.kalzu.dev/scraped: "true"
    name: db-peers
    namespace: apps
    ownerReferences:
    - apiVersion: kvs.kalzu.dev/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: KvsCluster
      name: db
      uid: u
  spec:
    clusterIP: None
    ports:
    - name: client
      port: 8080
      protocol: TCP
      targetPort: client
    - name: peer
      port: 9080
      protocol: TCP
      targetPort: peer
    - name: gossip
      port: 9080
      protocol: UDP
      targetPort: gossip
    publishNotReadyAddresses: true
    selector:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/name: kvs
- apiVersion: v1
  kind: Service
  metadata:
    labels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/managed-by: kvs-operator
      app.kubernetes.io/name: kvs
    name: db
    namespace: apps
    ownerReferences:
    - apiVersion: kvs.kalzu.dev/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: KvsCluster
      name: db
      uid: u
  spec:
    ports:
    - name: client
      port: 8080
      protocol: TCP
      targetPort: client
    selector:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/name: kvs
    type: ClusterIP
- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata:
    labels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/managed-by: kvs-operator
      app.kubernetes.io/name: kvs
    name: db
    namespace: apps
    ownerReferences:
    - apiVersion: kvs.kalzu.dev/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: KvsCluster
      name: db
      uid: u
  spec:
    maxUnavailable: 1
    selector:
      matchLabels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: db
        app.kubernetes.io/name: kvs
    unhealthyPodEvictionPolicy: AlwaysAllow
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata:
    labels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/managed-by: kvs-operator
      app.kubernetes.io/name: kvs
    name: db
    namespace: apps
    ownerReferences:
    - apiVersion: kvs.kalzu.dev/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: KvsCluster
      name: db
      uid: u
  spec:
    egress:
    - ports:
      - port: 9080
        protocol: TCP
      - port: 9080
        protocol: UDP
      to:
      - podSelector:
          matchLabels:
            app.kubernetes.io/component: node
            app.kubernetes.io/instance: db
            app.kubernetes.io/name: kvs
    - ports:
      - port: 53
        protocol: UDP
      - port: 53
        protocol: TCP
      - port: 5353
        protocol: UDP
      - port: 5353
        protocol: TCP
    ingress:
    - ports:
      - port: 8080
        protocol: TCP
    - from:
      - podSelector:
          matchLabels:
            app.kubernetes.io/component: node
            app.kubernetes.io/instance: db
            app.kubernetes.io/name: kvs
      ports:
      - port: 9080
        protocol: TCP
      - port: 9080
        protocol: UDP
    - from:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: kvs-system
        podSelector:
          matchLabels:
            app.kubernetes.io/name: kvs-operator
      ports:
      - port: 9080
        protocol: TCP
    podSelector:
      matchLabels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: db
        app.kubernetes.io/name: kvs
    policyTypes:
    - Ingress
    - Egress
- apiVersion: v1
  data:
    config.yaml: |
      {
        "bind_address": "0.0.0.0",
        "cluster_file": "/etc/kvs/identity/cluster.kvs",
        "data_dir": "/data/kvs",
        "drain_delay": "5s",
        "peer_port": 9080,
        "port": 8080,
        "seed_nodes": [
          "db-peers:8080"
        ]
      }
  immutable: true
  kind: ConfigMap
  metadata:
    labels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/managed-by: kvs-operator
      app.kubernetes.io/name: kvs
    name: db-config-be2125f99a
    namespace: apps
    ownerReferences:
    - apiVersion: kvs.kalzu.dev/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: KvsCluster
      name: db
      uid: u
- apiVersion: v1
  data:
    asked: ba9c6a038f
    config: db-config-be2125f99a
    config.yaml: |
      {
        "bind_address": "0.0.0.0",
        "cluster_file": "/etc/kvs/identity/cluster.kvs",
        "data_dir": "/data/kvs",
        "drain_delay": "5s",
        "peer_port": 9080,
        "port": 8080,
        "seed_nodes": [
          "db-peers:8080"
        ]
      }
    hash: c5238339aa
    pod.json: "{\"metadata\":{\"annotations\":{\"kubectl.kubernetes.io/default-container\":\"kvs\"},\"labels\":{\"app.kubernetes.io/component\":\"node\",\"app.kubernetes.io/instance\":\"db\",\"app.kubernetes.io/managed-by\":\"kvs-operator\",\"app.kubernetes.io/name\":\"kvs\"}},\"spec\":{\"automountServiceAccountToken\":false,\"containers\":[{\"args\":[\"run\",\"/etc/kvs/config/config.yaml\",\"--live\",\"/etc/kvs/live/live.yaml\"],\"env\":[{\"name\":\"KVS__NODE_ID\",\"valueFrom\":{\"fieldRef\":{\"apiVersion\":\"v1\",\"fieldPath\":\"metadata.name\"}}},{\"name\":\"KVS__ADVERTISE_ADDRESS\",\"valueFrom\":{\"fieldRef\":{\"apiVersion\":\"v1\",\"fieldPath\":\"status.podIP\"}}},{\"name\":\"KVS_ALLOW_PLAIN_HTTP\",\"value\":\"false\"}],\"image\":\"kvs:1\",\"livenessProbe\":{\"failureThreshold\":6,\"httpGet\":{\"path\":\"/livez\",\"port\":\"client\",\"scheme\":\"HTTP\"},\"periodSeconds\":10,\"timeoutSeconds\":5},\"name\":\"kvs\",\"ports\":[{\"containerPort\":8080,\"name\":\"client\",\"protocol\":\"TCP\"},{\"containerPort\":9080,\"name\":\"peer\",\"protocol\":\"TCP\"},{\"containerPort\":9080,\"name\":\"gossip\",\"protocol\":\"UDP\"}],\"readinessProbe\":{\"failureThreshold\":1,\"httpGet\":{\"path\":\"/readyz\",\"port\":\"client\",\"scheme\":\"HTTP\"},\"periodSeconds\":2,\"timeoutSeconds\":3},\"securityContext\":{\"allowPrivilegeEscalation\":false,\"capabilities\":{\"drop\":[\"ALL\"]},\"readOnlyRootFilesystem\":true},\"startupProbe\":{\"failureThreshold\":604800,\"httpGet\":{\"path\":\"/livez\",\"port\":\"client\",\"scheme\":\"HTTP\"},\"periodSeconds\":1},\"terminationMessagePolicy\":\"FallbackToLogsOnError\",\"volumeMounts\":[{\"mountPath\":\"/data\",\"name\":\"data\"},{\"mountPath\":\"/etc/kvs/config\",\"name\":\"config\",\"readOnly\":true},{\"mountPath\":\"/etc/kvs/live\",\"name\":\"live\",\"readOnly\":true},{\"mountPath\":\"/etc/kvs/identity\",\"name\":\"identity\",\"readOnly\":true}]}],\"enableServiceLinks\":false,\"securityContext\":{\"fsGroup\":65532,\"fsGroupChangePolicy\":\"OnRootMismatch\",\"runAsGroup\":65532,\"runAsNonRoot\":true,\"runAsUser\":65532,\"seccompProfile\":{\"type\":\"RuntimeDefault\"}},\"serviceAccountName\":\"db\",\"terminationGracePeriodSeconds\":30,\"topologySpreadConstraints\":[{\"labelSelector\":{\"matchLabels\":{\"app.kubernetes.io/component\":\"node\",\"app.kubernetes.io/instance\":\"db\",\"app.kubernetes.io/name\":\"kvs\"}},\"maxSkew\":1,\"topologyKey\":\"kubernetes.io/hostname\",\"whenUnsatisfiable\":\"ScheduleAnyway\"},{\"labelSelector\":{\"matchLabels\":{\"app.kubernetes.io/component\":\"node\",\"app.kubernetes.io/instance\":\"db\",\"app.kubernetes.io/name\":\"kvs\"}},\"maxSkew\":1,\"topologyKey\":\"topology.kubernetes.io/zone\",\"whenUnsatisfiable\":\"ScheduleAnyway\"}],\"volumes\":[{\"configMap\":{\"name\":\"db-config-be2125f99a\"},\"name\":\"config\"},{\"configMap\":{\"name\":\"db-live\",\"optional\":true},\"name\":\"live\"},{\"name\":\"identity\",\"secret\":{\"defaultMode\":288,\"secretName\":\"db-identity\"}}]}}"
  kind: ConfigMap
  metadata:
    labels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/managed-by: kvs-operator
      app.kubernetes.io/name: kvs
    name: db-template
    namespace: apps
    ownerReferences:
    - apiVersion: kvs.kalzu.dev/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: KvsCluster
      name: db
      uid: u
- apiVersion: v1
  data:
    live.yaml: |
      {
        "fenced": []
      }
  kind: ConfigMap
  metadata:
    labels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/managed-by: kvs-operator
      app.kubernetes.io/name: kvs
    name: db-live
    namespace: apps
    ownerReferences:
    - apiVersion: kvs.kalzu.dev/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: KvsCluster
      name: db
      uid: u
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    annotations:
      kvs.kalzu.dev/template: c5238339aa
    labels:
      app.kubernetes.io/component: node
      app.kubernetes.io/instance: db
      app.kubernetes.io/managed-by: kvs-operator
      app.kubernetes.io/name: kvs
    name: db
    namespace: apps
    ownerReferences:
    - apiVersion: kvs.kalzu.dev/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: KvsCluster
      name: db
      uid: u
  spec:
    persistentVolumeClaimRetentionPolicy:
      whenDeleted: Retain
      whenScaled: Retain
    podManagementPolicy: Parallel
    replicas: 2
    revisionHistoryLimit: 5
    selector:
      matchLabels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: db
        app.kubernetes.io/name: kvs
    serviceName: db-peers
    template:
      metadata:
        annotations:
          kubectl.kubernetes.io/default-container: kvs
        labels:
          app.kubernetes.io/component: node
          app.kubernetes.io/instance: db
          app.kubernetes.io/managed-by: kvs-operator
          app.kubernetes.io/name: kvs
      spec:
        automountServiceAccountToken: false
        containers:
        - args:
          - run
          - /etc/kvs/config/config.yaml
          - --live
          - /etc/kvs/live/live.yaml
          env:
          - name: KVS__NODE_ID
            valueFrom:
              fieldRef:
                apiVersion: v1
                fieldPath: metadata.name
          - name: KVS__ADVERTISE_ADDRESS
            valueFrom:
              fieldRef:
                apiVersion: v1
                fieldPath: status.podIP
          - name: KVS_ALLOW_PLAIN_HTTP
            value: "false"
          image: kvs:1
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: client
              scheme: HTTP
            periodSeconds: 10
            timeoutSeconds: 5
          name: kvs
          ports:
          - containerPort: 8080
            name: client
            protocol: TCP
          - containerPort: 9080
            name: peer
            protocol: TCP
          - containerPort: 9080
            name: gossip
            protocol: UDP
          readinessProbe:
            failureThreshold: 1
            httpGet:
              path: /readyz
              port: client
              scheme: HTTP
            periodSeconds: 2
            timeoutSeconds: 3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          startupProbe:
            failureThreshold: 604800
            httpGet:
              path: /livez
              port: client
              scheme: HTTP
            periodSeconds: 1
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
          - mountPath: /data
            name: data
          - mountPath: /etc/kvs/config
            name: config
            readOnly: true
          - mountPath: /etc/kvs/live
            name: live
            readOnly: true
          - mountPath: /etc/kvs/identity
            name: identity
            readOnly: true
        enableServiceLinks: false
        securityContext:
          fsGroup: 65532
          fsGroupChangePolicy: OnRootMismatch
          runAsGroup: 65532
          runAsNonRoot: true
          runAsUser: 65532
          seccompProfile:
            type: RuntimeDefault
        serviceAccountName: db
        terminationGracePeriodSeconds: 30
        topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: node
              app.kubernetes.io/instance: db
              app.kubernetes.io/name: kvs
          maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: node
              app.kubernetes.io/instance: db
              app.kubernetes.io/name: kvs
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
        volumes:
        - configMap:
            name: db-config-be2125f99a
          name: config
        - configMap:
            name: db-live
            optional: true
          name: live
        - name: identity
          secret:
            defaultMode: 288
            secretName: db-identity
    updateStrategy:
      rollingUpdate:
        partition: 2
      type: RollingUpdate
    volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        annotations:
          argocd.argoproj.io/compare-options: IgnoreExtraneous
          argocd.argoproj.io/sync-options: Prune=false,Delete=false
        labels:
          app.kubernetes.io/component: node
          app.kubernetes.io/instance: db
          app.kubernetes.io/managed-by: kvs-operator
          app.kubernetes.io/name: kvs
        name: data
      spec:
        accessModes:
        - ReadWriteOnce
        resources:
          requests:
            storage: 1Gi
