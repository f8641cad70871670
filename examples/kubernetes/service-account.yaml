# A cluster that accepts the tokens of ServiceAccounts, and a user that is the ServiceAccount checkout: its pods can read
# and write below shop/, without a Secret.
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
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsUser
metadata:
  name: checkout
spec:
  cluster: db
  serviceAccount:
    name: checkout
  scopes: [read:shop, write:shop]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: checkout
---
apiVersion: v1
kind: Pod
metadata:
  name: checkout
spec:
  serviceAccountName: checkout
  securityContext: { runAsNonRoot: true, runAsUser: 65532, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: shell
      image: curlimages/curl
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
      command: [sleep, infinity]
      # curl --cacert /kvs/ca.crt -H "Authorization: Bearer $(cat /kvs/token)" "$(cat /kvs/url)/kv/shop/lamp"
      volumeMounts:
        - { name: kvs, mountPath: /kvs, readOnly: true }
  volumes:
    - name: kvs
      projected:
        sources:
          - serviceAccountToken: { audience: kvs, path: token, expirationSeconds: 3600 }
          # The files url and ca.crt.
          - configMap: { name: db-connection }
