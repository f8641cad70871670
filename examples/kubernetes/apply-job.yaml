# A rollout in two stages with a check, for the cluster and the team of gitops/. If the check fails, the Job undoes the
# rollout and fails.
apiVersion: v1
kind: ConfigMap
metadata:
  name: search-config
data:
  kvs-apply.yaml: |
    stages: [{prefix: shop/search/canary}, {prefix: shop/search/main}]
    merge: true
  index.yaml: |
    shards: 4
---
apiVersion: batch/v1
kind: Job
metadata:
  name: apply-search-config
  annotations:
    # A Job cannot change. Argo CD runs this one at each sync, and Flux replaces it when the name of its ConfigMap changes.
    argocd.argoproj.io/hook: Sync
    kustomize.toolkit.fluxcd.io/force: enabled
spec:
  # Another pod continues an unfinished rollout. It must not repeat one that was refused, or whose check may have failed.
  backoffLimit: 3
  podFailurePolicy:
    rules:
      - { action: Ignore, onPodConditions: [{ type: DisruptionTarget }] }
      - { action: FailJob, onExitCodes: { operator: In, values: [1, 2, 6, 7] } }
  template:
    spec:
      restartPolicy: Never
      # A pod that is stopped undoes its unchecked stages.
      terminationGracePeriodSeconds: 90
      securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: kvs
          # This image has only kvs. To ask your application instead, copy /usr/local/bin/kvs into an image with your check.
          image: kvs:0.6.0
          args: [apply, /config, --yes, --check, 'kvs get "$KVS_PREFIX/index"']
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: config, mountPath: /config }
            - { name: kvs, mountPath: /var/run/kvs }
      volumes:
        - { name: config, configMap: { name: search-config } }
        - { name: kvs, secret: { secretName: shop-ci-kvs } }
