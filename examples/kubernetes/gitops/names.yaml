# Tells kustomize that a KvsConfigMap refers to a ConfigMap or a Secret.
nameReference:
  - kind: ConfigMap
    fieldSpecs: [{ kind: KvsConfigMap, path: spec/name }]
  - kind: Secret
    fieldSpecs: [{ kind: KvsConfigMap, path: spec/name }]
