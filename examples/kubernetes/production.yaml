# Five nodes on different machines and zones, with resources, disks that are kept, and a canary for changes.
# It needs the StorageClass fast and machines with the label of their zone.
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsCluster
metadata:
  name: orders
spec:
  replicas: 5
  storage:
    size: 100Gi
    # One that `kubectl get sc` lists; it cannot change later. Default: the default class.
    storageClassName: fast
    retain: Retain
  resources:
    requests: { cpu: "2", memory: 2Gi }
    limits: { memory: 2Gi }
  topologySpread:
    # Machines without this label get no pod: remove this rule if there are no zones.
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: DoNotSchedule
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: DoNotSchedule
  config:
    revisions: 10
    block_cache: 1GiB
    limits:
      value_size: 4MiB
  rollout:
    # A change is applied to one pod, and to the others after `kubectl kvs promote`.
    canary: 1
    timeoutMinutes: 30
