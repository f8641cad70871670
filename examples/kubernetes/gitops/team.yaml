apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsConfigMap
metadata:
  name: shop-config
spec:
  cluster: db
  prefix: shop/config
  source: files
  name: shop-config
---
# The application mounts the Secret cart-kvs at /var/run/kvs, and binds shop/config.
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsUser
metadata:
  name: cart
spec:
  cluster: db
  scopes: [read:shop]
  token:
    secretName: cart-kvs
---
# A member of the team, for its jobs.
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsUser
metadata:
  name: shop-ci
spec:
  cluster: db
  groups: [shop]
  token:
    secretName: shop-ci-kvs
