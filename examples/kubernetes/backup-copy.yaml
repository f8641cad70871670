# Copies the backups on a disk of the deleted cluster db to a claim of their own, with the record of ended access. A new
# cluster with the same name needs that, because it cannot start from a backup until the old disks are deleted.
#
#   kubectl wait --for=condition=Complete --timeout=1h job/copy-backups && kubectl delete job copy-backups
#
# Then restore as in from-backup-volume.yaml, with `claimName: copied-backups`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: copied-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Gi   # as large as the old disk
---
apiVersion: batch/v1
kind: Job
metadata:
  name: copy-backups
spec:
  template:
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532   # the user of the nodes; on OpenShift, omit it and fsGroup
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: copy
          image: busybox:1.37
          command: [sh, -ec, "mkdir -p /backups/db; cp -R /data/kvs/backups/* /backups/db; sync"]
          volumeMounts:
            - { name: data, mountPath: /data, readOnly: true }
            - { name: backups, mountPath: /backups }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
      volumes:
        - { name: data, persistentVolumeClaim: { claimName: data-db-2 } }   # the disk that has the backup
        - { name: backups, persistentVolumeClaim: { claimName: copied-backups } }
