# A cluster that starts from a backup on a volume. As in from-backup.yaml, it needs the cluster file of the old cluster,
# whose nodes must be gone. For a backup on a disk of the old cluster, give that disk's claim, such as
# `claimName: data-db-2`, and `target: /data/kvs/backups`.
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: restored
spec:
  identitySecret: db-identity
  bootstrap:
    fromBackup:
      claimName: backups
      target: /backups/db                          # status.target of its KvsBackup
      name: kvs-0190b6f24c1e-20261123T030000000Z   # status.backup
      # secretName: backup-key                     # with age-key, if the backup is encrypted
  storage:
    size: 10Gi
