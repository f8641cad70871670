apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: db
spec:
  storage:
    size: 1Gi
  groups:
    - name: shop
      scopes: [read:shop, write:shop, delete:shop, admin:resources:read:shop, admin:resources:update:shop]
  quotas:
    - { prefix: shop, maxBytes: 100Mi, maxKeys: 10000 }
