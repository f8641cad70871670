# A cluster, a team with a quota, and the team's configuration with a schema: kubectl apply -k examples/kubernetes/gitops
resources: [cluster.yaml, team.yaml]

# The ConfigMap gets a new name whenever a file changes, and names.yaml puts that name into the KvsConfigMap.
configMapGenerator:
  - name: shop-config
    files: [config/kvs-apply.yaml, config/cart.yaml, config/cart.schema.json, config/payment.yaml]
configurations: [names.yaml]
