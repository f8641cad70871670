# The name of the objects. The default is the name of the release. Changing it replaces them.
name: ""

# How many operators. One acts; another takes over within seconds.
replicas: 2

image:
  # The operator's image, without a tag.
  repository: kvs-operator
  # Its tag. Empty, the chart's appVersion.
  tag: ""
  # When it is fetched. Empty, Kubernetes decides by the tag.
  pullPolicy: ""

# The image of nodes, where a KvsCluster names none. Empty, kvs with the chart's appVersion.
nodeImage: ""

# Secrets with which the operator's image is fetched, each as `{name: NAME}`. For that of nodes there is
# `spec.imagePullSecrets` in each KvsCluster.
imagePullSecrets: []

# Namespaces to look after. Empty, all of them. With some, the operator has rights in these alone, to its
# lease in the release's, and none in the whole cluster.
watchNamespaces: []

crds:
  # Installs the definitions of the kinds. They stay when the release is uninstalled, and so do clusters.
  install: true

log:
  # What to log, as `info` or `kvs_operator=debug,info`.
  filter: info
  # Logs JSON, for collectors.
  json: false

# CPU and memory of each operator.
resources:
  requests: {cpu: 50m, memory: 32Mi}
  limits: {memory: 128Mi}

# Labels of the machines on which operators may run.
nodeSelector: {}

# Taints that operators tolerate.
tolerations: []

# Rules by which operators are placed. Empty, on different machines where there are some.
affinity: {}

# The operators' priority class.
priorityClassName: ""

# Further labels of the operators' pods.
podLabels: {}

# Further annotations of the operators' pods.
podAnnotations: {}

# Lets whoever may view or edit a namespace view or edit its clusters, by roles that join Kubernetes' own.
userRoles: true

# Gives the objects the names and the selector that they have in install.yaml. Helm sees by itself whether an existing
# operator has them, so set this only to take one over with Argo CD or `helm template`.
manifestNames: false

monitoring:
  # Makes a ServiceMonitor of the operator, for Prometheus' operator.
  serviceMonitor: false
  # Makes a PrometheusRule with alerts about clusters and the operator. They need the figures of both: by
  # serviceMonitor here and `monitoring: true` in each KvsCluster, or fetched in another way. Otherwise
  # KvsOperatorMissing and KvsNoFigures fire.
  prometheusRule: false
  # Makes a ConfigMap with a dashboard, which Grafana's sidecar finds by the label grafana_dashboard.
  dashboard: false
  # Further labels of these, by which a Prometheus finds them.
  labels: {}
