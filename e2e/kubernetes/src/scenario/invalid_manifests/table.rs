//! Invalid specs and their error messages.

/// An invalid name or spec, and part of the message.
pub(super) struct InvalidManifest {
    pub(super) what: &'static str,
    pub(super) expected: &'static str,
}

const fn wrong(what: &'static str, expected: &'static str) -> InvalidManifest {
    InvalidManifest { what, expected }
}

pub(super) static NAMES: &[InvalidManifest] = &[
    wrong(
        "abcdefghijklmnopqrstuvwxyz-abcdefghijklmno",
        "has more than 40 characters; choose a shorter one",
    ),
    wrong("1db", "must begin with a letter"),
    wrong("my.db", "only lower-case letters, digits and hyphens"),
    wrong("DB", "must consist of lower case alphanumeric characters"),
];

pub(super) static SPECS: &[InvalidManifest] = &[
    wrong("replicas: 0", "set spec.mode to Hibernated"),
    wrong("replicas: 101", "less than or equal to 100"),
    wrong("replicas: three", "must be of type integer"),
    wrong("replica: 3", "unknown field \"spec.replica\""),
    wrong("storage: {}", "spec.storage.size: Required value"),
    wrong("storage: {size: ten}", "write a number and a unit, such as 10Gi"),
    wrong("storage: {size: 511Mi}", "less than 512Mi, the least that a node can work with"),
    wrong(
        "storage: {size: 1Gi, retain: Keep}",
        "supported values: \"Retain\", \"DeleteOnScaleDown\", \"Delete\"",
    ),
    wrong("storage: {size: 1Gi, class: fast}", "unknown field \"spec.storage.class\""),
    wrong("storage: {size: 1Gi, storageClassName: ''}", "at least 1 chars"),
    wrong("image: ''", "at least 1 chars"),
    wrong("image: 'kvs: 1'", "write name:tag or name@digest"),
    wrong(
        "imagePullPolicy: Sometimes",
        "supported values: \"Always\", \"IfNotPresent\", \"Never\"",
    ),
    wrong("imagePullSecrets: pull", "must be of type array"),
    wrong("site: {name: FRA}", "the name of a site has lower-case letters"),
    wrong("site: {name: iad, join: true}", "needs spec.identitySecret"),
    wrong(
        "site: {name: fra, service: {type: NodePort, loadBalancerClass: lb}}",
        "needs type: LoadBalancer",
    ),
    wrong("site: {name: fra, service: {type: ClusterIP, nodePort: 30981}}", "needs type: NodePort"),
    wrong("site: {name: fra, links: [iad]}", "write a host and a port"),
    wrong("site: {name: fra, allowedNetworks: [10.0.0.1]}", "such as 10.0.0.0/8"),
    wrong("mode: Stopped", "supported values: \"Running\", \"Paused\", \"Hibernated\""),
    wrong("forget: [db-2]", "`kubectl kvs members` lists them"),
    wrong(
        "forget: [00000000-0000-0000-0000-000000000001, 00000000-0000-0000-0000-000000000001]",
        "Duplicate value",
    ),
    wrong("config: {port: 1}", "unknown field \"spec.config.port\""),
    wrong("config: {cluster_file: /x}", "unknown field \"spec.config.cluster_file\""),
    wrong("config: {revision: 3}", "unknown field \"spec.config.revision\""),
    wrong("config: {revisions: many}", "must be of type integer"),
    wrong("config: {log_level: loud}", "supported values"),
    wrong("config: {durability: maybe}", "supported values"),
    wrong("config: {block_cache: big}", "write a size such as 64MiB"),
    wrong("config: {drain_timeout: '10'}", "write a duration such as 30s"),
    wrong("config: {limits: {value: 1MiB}}", "unknown field \"spec.config.limits.value\""),
    wrong("config: {cors_allowed_origins: '*'}", "must be of type array"),
    wrong("identitySecret: ''", "at least 1 chars"),
    wrong("identitySecret: a\nrotation: 1", "omit it with spec.identitySecret"),
    wrong("rotation: -1", "greater than or equal to 0"),
    wrong("bootstrap: {}", "spec.bootstrap.fromBackup: Required value"),
    wrong(
        "identitySecret: a\nbootstrap: {fromBackup: {target: /backups/db, name: kvs-0190b6f24c1e-20261123T030000000Z}}",
        "claimName is required for a folder",
    ),
    wrong(
        "identitySecret: a\nbootstrap: {fromBackup: {target: backups, secretName: s, name: kvs-0190b6f24c1e-20261123T030000000Z}}",
        "write s3://bucket or s3://bucket/prefix",
    ),
    wrong(
        "identitySecret: a\nbootstrap: {fromBackup: {target: s3://backups, secretName: s, name: nightly}}",
        "from status.backup of a KvsBackup",
    ),
    wrong(
        "identitySecret: a\nbootstrap: {fromBackup: {target: s3://backups, secretName: s, name: kvs-0190b6f24c1e-20261123T030000000Z, endpoint: http://s3.example.org}}",
        "must be https://host",
    ),
    wrong(
        "bootstrap: {fromBackup: {target: s3://backups, secretName: s, name: kvs-0190b6f24c1e-20261123T030000000Z}}",
        "fromBackup needs spec.identitySecret",
    ),
    wrong("caConfigMap: ''", "at least 1 chars"),
    wrong("tls: {mode: Secret}", "must name a Secret with tls.crt and tls.key"),
    wrong(
        "tls: {secretName: web}",
        "spec.tls.secretName has no effect unless spec.tls.mode is Secret",
    ),
    wrong("tls: {mode: 'On', secretName: web}", "supported values: \"Auto\", \"Secret\", \"Off\""),
    wrong(
        "tls: {mode: 'Off', allowPlainHttp: false}",
        "spec.tls.mode is Off, so clients need plain HTTP",
    ),
    wrong("resources: {requests: {memory: lots}}", "write a number and a unit, such as 500m"),
    wrong("resources: {limits: {cpu: two}}", "write a number and a unit, such as 500m"),
    wrong("nodeSelector: [fast]", "must be of type object"),
    wrong("tolerations: [{operator: Exists, tolerationSeconds: soon}]", "must be of type integer"),
    wrong(
        "topologySpread: [{topologyKey: rack, whenUnsatisfiable: DoNotSchedule}]",
        "maxSkew: Required value",
    ),
    wrong("storage: {size: 1Gi, storageClassName: Fast}", "must be a StorageClass's name"),
    wrong("identitySecret: db_identity", "must be a Secret's name"),
    wrong("hub: {secretName: Hub}", "must be a Secret's name"),
    wrong("caConfigMap: CA", "must be a ConfigMap's name"),
    wrong("priorityClassName: very high", "must be a PriorityClass's name"),
    wrong("tls: {mode: Secret, secretName: web/tls}", "must be a Secret's name"),
    wrong("imagePullSecrets: [{name: Pull}]", "spec.imagePullSecrets[0].name"),
    wrong(
        "resources: {requests: {memory: 2Gi}, limits: {memory: 1Gi}}",
        "raise the limit, or request less",
    ),
    wrong("resources: {limits: {ram: 1Gi}}", "write cpu, memory, ephemeral-storage"),
    wrong("resources: {requests: {cpu: '-1'}}", "leave the sign out"),
    wrong(
        "resources: {requests: {example.org/gpu: 1}}",
        "must be the same in spec.resources.limits",
    ),
    wrong("nodeSelector: {disk type: fast}", "the name of a label has at most 63"),
    wrong("nodeSelector: {disk: very fast}", "the value of a label has letters"),
    wrong("tolerations: [{value: a}]", "without a key the operator must be Exists"),
    wrong("tolerations: [{key: a, operator: Exists, value: b}]", "Exists takes no value"),
    wrong("tolerations: [{key: a, tolerationSeconds: 5}]", "is for effect: NoExecute alone"),
    wrong("tolerations: [{key: a, effect: NoRun}]", "supported values"),
    wrong(
        "topologySpread: [{topologyKey: a, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}, \
         {topologyKey: a, maxSkew: 2, whenUnsatisfiable: DoNotSchedule}]",
        "two constraints of the same topologyKey and whenUnsatisfiable",
    ),
    wrong(
        "topologySpread: [{topologyKey: a, maxSkew: 0, whenUnsatisfiable: DoNotSchedule}]",
        "spec.topologySpread[0].maxSkew",
    ),
    wrong(
        "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: \
         [{matchExpressions: [{key: disk, operator: In}]}]}}}",
        "nodeSelectorTerms[0].matchExpressions[0]",
    ),
    wrong(
        "affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: \
         [{weight: 0, podAffinityTerm: {topologyKey: zone}}]}}",
        "preferredDuringSchedulingIgnoredDuringExecution[0].weight",
    ),
    wrong("podLabels: {team: data platform}", "spec.podLabels"),
    wrong("podAnnotations: {a note: x}", "the name of an annotation has at most 63"),
    wrong(
        "inheritedMetadata: {labels: {argocd.argoproj.io/instance: x}}",
        "deployment tools track",
    ),
    wrong("inheritedMetadata: {labels: {team: data platform}}", "spec.inheritedMetadata.labels"),
    wrong("podLabels: {app.kubernetes.io/name: x}", "are the operator's own; choose others"),
    wrong("podAnnotations: {kvs.kalzu.dev/x: z}", "are the operator's own; choose others"),
    wrong("env: [{name: KVS__PORT, value: '1'}]", "write settings below spec.config"),
    wrong("env: [{value: '1'}]", "name: Required value"),
    wrong("env: [{name: TZ, value: UTC}, {name: TZ, value: CET}]", "spec.env has a variable twice"),
    wrong("env: [{name: A=B, value: c}]", "spec.env[0].name"),
    wrong("env: [{name: A, valueFrom: {}}]", "write one of configMapKeyRef, fieldRef"),
    wrong(
        "env: [{name: A, valueFrom: {fieldRef: {fieldPath: spec.image}}}]",
        "write metadata.name, metadata.namespace",
    ),
    wrong(
        "service: {type: External}",
        "supported values: \"ClusterIP\", \"NodePort\", \"LoadBalancer\"",
    ),
    wrong("service: {annotations: {kvs.kalzu.dev/x: z}}", "are the operator's own; choose others"),
    wrong(
        "service: {annotations: {service.beta.kubernetes.io/load-balancer-source-ranges: 10.0.0.0/8}}",
        "is for spec.service.type: LoadBalancer alone",
    ),
    wrong("allowedClients: [{}]", "write an ipBlock, or a podSelector"),
    wrong("allowedClients: [{ipBlock: {cidr: 10.0.0.0}}]", "such as 10.0.0.0/8"),
    wrong(
        "allowedClients: [{ipBlock: {cidr: 10.0.0.0/8, except: [11.0.0.0/16]}}]",
        "parts of cidr",
    ),
    wrong("fenced: [3]", "spec.fenced must contain ordinals"),
    wrong("fenced: [-1]", "greater than or equal to 0"),
    wrong("fenced: [1, 1]", "Duplicate value"),
    wrong("fenced: [db-1]", "must be of type integer"),
    wrong("rollout: {canary: 4}", "must not exceed spec.replicas"),
    wrong("rollout: {canary: 0}", "greater than or equal to 1"),
    wrong("rollout: {timeoutMinutes: 0}", "greater than or equal to 1"),
    wrong("rollout: {override: {gate: Agreement}}", "expires: Required value"),
    wrong(
        "rollout: {override: {gate: Everything, expires: '2026-01-31T12:00:00Z'}}",
        "supported values",
    ),
    wrong("rollout: {override: {gate: Agreement, expires: tomorrow}}", "date-time"),
    wrong(
        "rollout: {override: {gate: Agreement, expires: '9999-12-31T23:59:59Z'}}",
        "must be before the year 9999",
    ),
    wrong("networkPolicy: strict", "must be of type boolean"),
    wrong("monitoringLabels: {app.kubernetes.io/name: x}", "are the operator's own; choose others"),
];

const FROM_BACKUP: &str = "identitySecret: a\nbootstrap: {fromBackup: {target: s3://backups, \
    secretName: s, name: kvs-0190b6f24c1e-20261123T030000000Z}}";

/// Existing specs, and changes that are rejected.
pub(super) static CHANGES: &[(&str, InvalidManifest)] = &[
    (
        "storage: {size: 1Gi, storageClassName: a}",
        wrong("storage: {size: 1Gi}", "create a KvsCluster with another name"),
    ),
    (
        "identitySecret: a",
        wrong("identitySecret: b", "for another identity, create another KvsCluster"),
    ),
    ("{}", wrong("identitySecret: b", "for another identity, create another KvsCluster")),
    (
        FROM_BACKUP,
        wrong(
            "identitySecret: a",
            "spec.bootstrap cannot change: it only applies to a new cluster",
        ),
    ),
    ("identitySecret: a", wrong(FROM_BACKUP, "create another KvsCluster")),
    (
        "tls: {mode: 'Off'}",
        wrong("tls: {mode: Auto}", "the clients of this cluster use plain HTTP"),
    ),
];
