# A certificate from cert-manager for the names that clients use, instead of those of the store's own CA. Without cert-manager:
# kubectl create secret tls db-tls --cert=tls.crt --key=tls.key
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: db
spec:
  storage:
    size: 1Gi
  tls:
    mode: Secret
    secretName: db-tls
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: db-tls
spec:
  secretName: db-tls
  dnsNames: [db, db.default, db.default.svc, db.default.svc.cluster.local]
  issuerRef:
    kind: ClusterIssuer
    name: internal
