# Values for charts/kvs-operator: an operator for two namespaces, without rights elsewhere. Someone with rights in the
# whole cluster first creates the namespaces and the definitions:
#
#   for name in kvs-system shop billing; do kubectl create namespace $name; done
#   kubectl apply --server-side -f crds/
#
# Then install it, with the images that docs/operate/install-kubernetes.md describes:
#
#   helm install kvs-operator charts/kvs-operator -n kvs-system -f examples/kubernetes/namespaced.yaml \
#     --set image.repository=registry.example.org/kvs-operator,nodeImage=registry.example.org/kvs:0.6.0
watchNamespaces: [shop, billing]
# The definitions exist already.
crds: { install: false }
userRoles: false
replicas: 2
