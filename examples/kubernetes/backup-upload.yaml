# A claim for a downloaded backup, and a pod that copies the file there, since the image of KVS has no tar:
#
#   kubectl wait --for=condition=Ready pod/upload
#   kubectl cp kvs-0190b6f24c1e-20261123T030000000Z.tar.zst upload:/backups/
#   kubectl delete pod upload
#
# Then apply from-backup-volume.yaml with `claimName: upload` and `target: /backups`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: upload
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Gi
---
apiVersion: v1
kind: Pod
metadata:
  name: upload
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsUser: 65532   # the user of the nodes; on OpenShift, omit it and fsGroup
    fsGroup: 65532
    runAsNonRoot: true
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: upload
      image: busybox:1.37
      command: [sleep, "86400"]
      volumeMounts: [{ name: backups, mountPath: /backups }]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
  volumes: [{ name: backups, persistentVolumeClaim: { claimName: upload } }]
