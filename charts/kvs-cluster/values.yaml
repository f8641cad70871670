# The name of the cluster, of at most 40 characters. The names of its objects begin with it. The default is the name of the release.
name: ""

# Labels of the KvsCluster.
labels: {}

# Annotations of the KvsCluster.
annotations: {}

# What follows is the KvsCluster's spec, field by field. README.md lists all of them; those that are
# not here have the defaults that it names.

replicas: 3

storage:
  size: 10Gi
  retain: Retain

config: {}
