# The name of the objects. The default is the name of the release. Changing it replaces them.
name: ""

# The number of operator pods. One of them is the leader, and another takes over within seconds if it fails.
replicas: 2

image:
  # The operator's image, without a tag.
  repository: kvs-operator
  # The tag of that image. The default is the chart's appVersion.
  tag: ""
  # The pull policy of that image. By default, Kubernetes chooses it by the tag.
  pullPolicy: ""

# The image of the nodes, unless a KvsCluster names one. The default is `kvs` with the chart's appVersion.
nodeImage: ""

# Secrets for pulling the operator's image, each as `{name: NAME}`. For the image of the nodes, set
# `spec.imagePullSecrets` in each KvsCluster.
imagePullSecrets: []

# The namespaces that the operator manages. The default is all of them. With a list, the operator has no cluster-wide
# permissions, but only those for these namespaces and for its Lease in the release's namespace.
watchNamespaces: []

crds:
  # Installs the CRDs. Uninstalling the release deletes neither the CRDs nor any cluster.
  install: true

log:
  # The log filter, such as `info` or `kvs_operator=debug,info`.
  filter: info
  # Writes the log as JSON.
  json: false

# The CPU and memory of each operator pod.
resources:
  requests: {cpu: 50m, memory: 32Mi}
  limits: {memory: 128Mi}

# Labels that machines must have to run the operator.
nodeSelector: {}

# The taints that the operator's pods tolerate.
tolerations: []

# The affinity of the operator's pods. The default prefers a different machine for each pod.
affinity: {}

# The priority class of the operator's pods.
priorityClassName: ""

# Additional labels of the operator's pods.
podLabels: {}

# Additional annotations of the operator's pods.
podAnnotations: {}

# Creates aggregated ClusterRoles, so that users who may view or edit a namespace may also view or edit its clusters.
userRoles: true

# Gives the objects the names and the selector that they have in install.yaml. Helm detects whether an existing
# operator has them, so set this only to take one over with Argo CD or `helm template`.
manifestNames: false

monitoring:
  # Creates a ServiceMonitor for the operator, which requires the Prometheus Operator.
  serviceMonitor: false
  # Creates a PrometheusRule with alerts about clusters and the operator. The alerts need the metrics of both, so set
  # `serviceMonitor` here and `monitoring: true` in each KvsCluster, or scrape them in another way. Otherwise,
  # KvsOperatorMissing and KvsNoFigures fire.
  prometheusRule: false
  # Creates a ConfigMap with a dashboard, which Grafana's sidecar finds by the label grafana_dashboard.
  dashboard: false
  # Additional labels of these objects, which Prometheus may select by.
  labels: {}
