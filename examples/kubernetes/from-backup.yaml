# A cluster that starts from a backup in S3. It needs the cluster file of the cluster that made the backup: keep a copy
# apart from the backups. Save it while the old cluster exists:
#
#   kubectl get secret db-identity -o jsonpath='{.data.cluster\.kvs}' | base64 -d >cluster.kvs
#
# Only if the Secret is gone, create it from that copy:
#
#   kubectl create secret generic db-identity --from-file=cluster.kvs
#
# The nodes of the old cluster must be gone. Delete their disks once the new cluster is ready.
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: restored
spec:
  identitySecret: db-identity
  bootstrap:
    fromBackup:
      target: s3://backups/db
      name: kvs-0190b6f24c1e-20261123T030000000Z   # status.backup of its KvsBackup
      endpoint: https://s3.example.org
      region: eu-central-1
      secretName: backup-key   # with id and secret for S3 unless a role is used, and age-key if the backup is encrypted
  storage:
    size: 10Gi
