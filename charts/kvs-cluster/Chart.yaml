apiVersion: v2
name: kvs-cluster
description: A cluster of Kalzu KVS, a replicated key-value store; needs the operator of the chart kvs-operator
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.33.0-0"
keywords: [kalzu, kvs, key-value, database, replication, configuration]
