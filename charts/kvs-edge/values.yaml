hub:
  # Required. The Secret with the invitation that `kvs edge invite --shared` prints at the hub.
  secretName: ""
  # The key of the invitation in that Secret.
  key: invitation
  # The audience of the ServiceAccount token in /var/run/secrets/kvs/token. It must equal `kubernetes.audience` at the hub.
  audience: kvs

# Required. The pods that may read all pulled keys without a token, as the peers of a NetworkPolicy.
anonymousReaders: []

# The folder on each machine that keeps the data, below NAMESPACE/RELEASE. If it is empty, the data is in an emptyDir
# volume, and a new pod serves nothing until it reaches the hub.
hostPath: /var/lib/kvs-edge

# The security context of the pods. By default, they run as root without capabilities if `hostPath` is set, because the
# kubelet creates that folder for root, and otherwise as the image's user.
podSecurityContext: {}

# Settings of the nodes, with the names of the node's configuration file. They replace the chart's settings for small nodes.
config: {}

# The image of the node. The default is `kvs` with the chart's version.
image: ""

# Secrets for pulling the image.
imagePullSecrets: []

# The CPU and memory of each pod.
resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 256Mi}}

# Labels that machines must have to run an edge. Pods on other machines cannot reach the Service.
nodeSelector: {}

# The taints that edges tolerate. The default is all of them.
tolerations: [{operator: Exists}]

# The priority class of the pods. Choose one that is at least as high as that of their readers.
priorityClassName: ""

# Additional labels of the pods.
podLabels: {}

# Additional annotations of the pods.
podAnnotations: {}

monitoring:
  # Creates a ServiceMonitor. Prometheus must be among `anonymousReaders`.
  serviceMonitor: false
  # Additional labels of the ServiceMonitor, which Prometheus may select by.
  labels: {}
