# A cluster with daily backups in S3. Each node keeps its newest seven, and all from the last week. `kubectl kvs backup db`
# creates one now, and backup-schedule.yaml one every night at a fixed time. The key is in a Secret:
# kubectl create secret generic backup-key --from-literal=id=… --from-literal=secret=…
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: db
spec:
  storage:
    size: 1Gi
  config:
    backup_target: s3://backups/db
    backup_retention: 7d
    # backup_recipients: [age1…, age1…]   # public keys from age-keygen, which encrypt the backups
    backup_s3:
      endpoint: https://s3.example.org
      region: eu-central-1
  env:
    - name: AWS_ACCESS_KEY_ID
      valueFrom: { secretKeyRef: { name: backup-key, key: id } }
    - name: AWS_SECRET_ACCESS_KEY
      valueFrom: { secretKeyRef: { name: backup-key, key: secret } }
