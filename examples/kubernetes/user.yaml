# A user of the cluster db that can read and write below shop/, and an application that uses its token. The operator
# creates the user and the Secret, and renews the token before it expires: the application reads the file again for each
# request, or after a 401.
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsUser
metadata:
  name: cart
spec:
  cluster: db
  scopes: [read:shop, write:shop]
  token:
    secretName: cart-kvs
    ttl: 24h
---
apiVersion: v1
kind: Pod
metadata:
  name: cart
spec:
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
      secret: { secretName: cart-kvs }
