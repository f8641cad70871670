# A ConfigMap with all values below shop/config of the cluster db, for a program that reads files: the key
# shop/config/theme is the file /config/theme. A changed value is in the ConfigMap within about a second, and in the pod
# when the kubelet looks next, within about a minute.
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsConfigMap
metadata:
  name: web
spec:
  cluster: db
  prefix: shop/config
---
# A Secret with chosen keys under names of their own, for environment variables. It is created once the key
# shop/secrets/payment/token exists.
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsConfigMap
metadata:
  name: web-secrets
spec:
  cluster: db
  prefix: shop/secrets
  kind: Secret
  items:
    - { key: payment/token, name: PAYMENT_TOKEN }
---
apiVersion: v1
kind: Pod
metadata:
  name: web
spec:
  securityContext: { runAsNonRoot: true, runAsUser: 65532, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: shell
      image: curlimages/curl
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
      command: [sleep, infinity]
      envFrom:
        - secretRef: { name: web-secrets }
      volumeMounts:
        - { name: config, mountPath: /config, readOnly: true }
  volumes:
    - name: config
      configMap: { name: web }
