# The name of the objects. The default is the name of the release. Changing it replaces them.
name: ""

hub:
  # Required. The Secret with the invitation that `kvs edge invite --shared` prints at the hub.
  secretName: ""
  # The key of the invitation in that Secret.
  key: invitation
  # The audience of the ServiceAccount token in /var/run/secrets/kvs/token. It must equal `kubernetes.audience` at the hub.
  audience: kvs
  # A Secret with the keys `ca.crt` or `url`, such as that of a KvsUser. Only these are mounted, in /etc/kvs/connection,
  # for an invitation with `--edge-ca-file` or `--edge-url-file`.
  connectionSecret: ""
  # The same as a ConfigMap, such as a bundle of trust-manager.
  connectionConfigMap: ""
  # The key of the authority in that Secret or ConfigMap. Its file is always ca.crt.
  caKey: ca.crt

# Required. The pods that may read the pulled keys without a token, as the peers of a NetworkPolicy.
anonymousReaders: []

# Whether these pods may also read the private keys that the hub lets the edges pull. They may not by default. An upgrade from
# release 0.5, which served those keys, stops until this is `true` or `false`.
sharePrivateKeys: null

# The folder on each machine that keeps the data, below NAMESPACE/NAME. If it is empty, the data is in an emptyDir
# volume, and a new pod serves nothing until it reaches the hub.
hostPath: /var/lib/kvs-edge

# The security context of the pods. With `hostPath`, the default is root without capabilities and with the SELinux type
# `spc_t`, because the kubelet creates that folder for root and does not relabel it. Otherwise it is the image's user.
podSecurityContext: {}

# Settings of the nodes, with the names of the node's configuration file. They replace the chart's settings for small nodes.
config: {}

# The image of the node. The default is `kvs` with the chart's version.
image: ""

# Secrets for pulling the image.
imagePullSecrets: []

# The CPU and memory of each pod.
resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 256Mi}}

# Labels that machines must have to run an edge, in addition to `kubernetes.io/os: linux`. Pods on other machines cannot
# reach the Service.
nodeSelector: {}

# The affinity of the pods. The default excludes Fargate and virtual kubelets, which run no DaemonSets.
affinity: {}

# The update strategy of the DaemonSet. With `hostPath`, the default updates one machine at a time. Without it, two machines
# get a new pod at a time, and each old pod serves until its successor is ready. A value replaces the whole default:
# give `rollingUpdate: {maxUnavailable: 10%}` with `hostPath`, and `rollingUpdate: {maxSurge: 10%, maxUnavailable: 0}` without it.
updateStrategy: {}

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
