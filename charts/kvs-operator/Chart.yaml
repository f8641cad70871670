apiVersion: v2
name: kvs-operator
description: The operator of Kalzu KVS, a replicated key-value store; creates its clusters and changes them safely
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.33.0-0"
keywords: [kalzu, kvs, key-value, database, replication, configuration, operator]
