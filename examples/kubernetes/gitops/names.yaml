# Tells kustomize which fields name other objects, so that they follow namePrefix, nameSuffix and the hashes of generators.
nameReference:
  - kind: KvsCluster
    fieldSpecs:
      - { kind: KvsBackup, path: spec/cluster }
      - { kind: KvsBackupSchedule, path: spec/cluster }
      - { kind: KvsConfigMap, path: spec/cluster }
      - { kind: KvsUser, path: spec/cluster }
  - kind: ConfigMap
    fieldSpecs:
      - { kind: KvsCluster, path: spec/caConfigMap }
      - { kind: KvsCluster, path: spec/env/valueFrom/configMapKeyRef/name }
      - { kind: KvsConfigMap, path: spec/name }
  - kind: Secret
    fieldSpecs:
      - { kind: KvsCluster, path: spec/bootstrap/fromBackup/secretName }
      - { kind: KvsCluster, path: spec/env/valueFrom/secretKeyRef/name }
      - { kind: KvsCluster, path: spec/hub/secretName }
      - { kind: KvsCluster, path: spec/identitySecret }
      - { kind: KvsCluster, path: spec/imagePullSecrets/name }
      - { kind: KvsCluster, path: spec/tls/secretName }
      - { kind: KvsConfigMap, path: spec/name }
  - kind: PersistentVolumeClaim
    fieldSpecs:
      - { kind: KvsCluster, path: spec/bootstrap/fromBackup/claimName }
      - { kind: KvsCluster, path: spec/storage/backupClaim }
  - kind: PriorityClass
    fieldSpecs:
      - { kind: KvsCluster, path: spec/priorityClassName }
  - kind: ServiceAccount
    fieldSpecs:
      - { kind: KvsUser, path: spec/serviceAccount/name }
  - kind: StorageClass
    fieldSpecs:
      - { kind: KvsCluster, path: spec/storage/storageClassName }
