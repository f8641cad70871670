# A cluster with backups on a volume, in the folder /backups/db. `kubectl kvs backup db` creates one now.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: backups
spec:
  accessModes: [ReadWriteMany]   # ReadWriteOnce is enough for a single node
  storageClassName: nfs
  resources:
    requests:
      storage: 10Gi
---
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: db
spec:
  storage:
    size: 1Gi
    backupClaim: backups
  config:
    backup_retention: 7d
