# An application that authenticates with the token of its ServiceAccount, and needs no other secret. Nodes check the
# token with the API server's keys. Create the user once, with its scopes:
#
#   kubectl exec db-0 -- kvs user create system:serviceaccount:default:orders \
#     --scope read:orders --scope write:orders
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: db
spec:
  storage:
    size: 1Gi
  config:
    kubernetes:
      audience: kvs
      # The issuer of the tokens. EKS and GKE have one for each cluster, which this prints:
      # kubectl get --raw /.well-known/openid-configuration | jq -r .issuer
      issuer: https://kubernetes.default.svc.cluster.local
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: orders
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
spec:
  selector:
    matchLabels: { app: orders }
  template:
    metadata:
      labels: { app: orders }
    spec:
      serviceAccountName: orders
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, runAsUser: 65532, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: orders
          image: orders:1
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          # The libraries and `kvs` find the files token, url and ca.crt here. Other clients must read them again, since
          # Kubernetes renews the token before it expires.
          volumeMounts:
            - { name: kvs-token, mountPath: /var/run/kvs, readOnly: true }
      volumes:
        - name: kvs-token
          projected:
            sources:
              - serviceAccountToken: { audience: kvs, expirationSeconds: 3600, path: token }
              - configMap: { name: db-connection }
