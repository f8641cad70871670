# A cluster of three nodes with TLS. Clients in Kubernetes reach it at https://db.default.svc:8080, with the CA in the Secret of
# their KvsUser or in the ConfigMap db-connection.
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: db
spec:
  storage:
    size: 1Gi
