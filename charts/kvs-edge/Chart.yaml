apiVersion: v2
name: kvs-edge
description: An edge of Kalzu KVS on every machine, which serves prefixes of a hub even while the hub is unreachable
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.33.0-0"
keywords: [kalzu, kvs, key-value, database, replication, configuration]
