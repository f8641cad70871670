apiVersion: v1
kind: Namespace
metadata:
  name: kvs-system
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kvs-operator
  namespace: kvs-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvs-operator
rules: RULES
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kvs-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kvs-operator
subjects:
  - kind: ServiceAccount
    name: kvs-operator
    namespace: kvs-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kvs-operator
  namespace: kvs-system
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, watch, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kvs-operator
  namespace: kvs-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kvs-operator
subjects:
  - kind: ServiceAccount
    name: kvs-operator
    namespace: kvs-system
---
# Who may view a namespace may view its clusters; who may edit it may change them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvs-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [kvs.kalzu.dev]
    resources: [kvsclusters, kvsbackups, kvsbackupschedules, kvsusers, kvsconfigmaps]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvs-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [kvs.kalzu.dev]
    resources: [kvsclusters, kvsclusters/scale, kvsbackups, kvsbackupschedules, kvsusers, kvsconfigmaps]
    verbs: [create, update, patch, delete]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kvs-operator
  namespace: kvs-system
  labels: { app.kubernetes.io/name: kvs-operator }
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: kvs-operator }
  template:
    metadata:
      labels: { app.kubernetes.io/name: kvs-operator }
    spec:
      serviceAccountName: kvs-operator
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: operator
          image: kvs-operator:0.3.0
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: KVS_OPERATOR_NODE_IMAGE
              value: kvs:0.3.0
          ports:
            - { name: health, containerPort: 8081 }
          livenessProbe: { httpGet: { path: /livez, port: health } }
          readinessProbe: { httpGet: { path: /readyz, port: health } }
          resources:
            requests: { cpu: 50m, memory: 32Mi }
            limits: { memory: 128Mi }
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: kvs-operator }
