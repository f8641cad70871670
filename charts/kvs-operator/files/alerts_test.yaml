# promtool test rules charts/kvs-operator/files/alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
- interval: 1m
  input_series:
  - series: kvs_mode{state="normal"}
    values: 1x20
  - series: kvs_peer_agreed_age_seconds{namespace="a", pod="db-0", name="db-1"}
    values: 10x5 400x15
  - series: kvs_operator_leader{pod="one"}
    values: 1x4 0x16
  alert_rule_test:
  - {eval_time: 5m, alertname: KvsDiverging}
  - {eval_time: 5m, alertname: KvsOperatorMissing}
  - eval_time: 15m
    alertname: KvsDiverging
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, pod: db-0, name: db-1}
      exp_annotations:
        summary: Two nodes have not been in sync for five minutes.
        description: db-0 and db-1 were last in sync 6m 40s ago.
        runbook_url: docs/repair/alerts.md#kvsdiverging
  - eval_time: 15m
    alertname: KvsOperatorMissing
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: No KVS operator is active.
        description: Clusters keep serving, but nothing is changed or repaired until an operator is active.
        runbook_url: docs/repair/alerts.md#kvsoperatormissing
- interval: 1m
  input_series:
  - series: kvs_requests_total{namespace="a", pod="db-0", operation="get", status="2xx"}
    values: 0+600x20
  - series: kvs_requests_total{namespace="a", pod="db-0", operation="get", status="5xx"}
    values: 0x5 0+60x15
  # A node that is not ready fails its probes, and no request of a client.
  - series: kvs_requests_total{namespace="a", pod="db-1", operation="readyz", status="5xx"}
    values: 0+30x20
  # Probes that succeed do not hide the errors of clients either.
  - series: kvs_requests_total{namespace="a", pod="db-0", operation="livez", status="2xx"}
    values: 0+6x20
  - series: kvs_twin{namespace="a", pod="db-2"}
    values: 0x5 1x15
  - series: kvs_audit_peers{namespace="a", pod="db-2", state="rewritten"}
    values: 0x10 1x10
  - series: kvs_audit_peers{namespace="a", pod="db-2", state="silent"}
    values: 0x2 1x18
  alert_rule_test:
  - {eval_time: 10m, alertname: KvsAuditRewritten}
  - {eval_time: 10m, alertname: KvsAuditSilent}
  - eval_time: 12m
    alertname: KvsAuditRewritten
    exp_alerts:
    - exp_labels: {severity: critical, namespace: a, pod: db-2}
      exp_annotations:
        summary: A node rewrote its audit log.
        description: "db-2 has recorded a different head of that log. `kvs audit head` on db-2 lists the node. Once you have examined it, run `kvs audit acknowledge NODE` there."
        runbook_url: docs/repair/alerts.md#kvsauditrewritten
  - eval_time: 18m
    alertname: KvsAuditSilent
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, pod: db-2}
      exp_annotations:
        summary: A node no longer reports the head of its audit log.
        description: "`kvs audit head` on db-2 lists the node. Its audit log may be disabled."
        runbook_url: docs/repair/alerts.md#kvsauditsilent
  - {eval_time: 5m, alertname: KvsErrors}
  - eval_time: 16m
    alertname: KvsErrors
    exp_alerts:
    - exp_labels: {severity: critical, namespace: a, pod: db-0}
      exp_annotations:
        summary: A node fails more than one in a hundred requests.
        description: db-0 answers 9.091% of its requests with a server error (5xx).
        runbook_url: docs/repair/alerts.md#kvserrors
  - eval_time: 8m
    alertname: KvsTwin
    exp_alerts:
    - exp_labels: {severity: critical, namespace: a, pod: db-2}
      exp_annotations:
        summary: Two processes use the same node id.
        description: "Another process uses the node id of db-2, since a disk was copied. Stop one of them."
        runbook_url: docs/repair/alerts.md#kvstwin
- interval: 1m
  input_series:
  - series: kvs_peers_founded_apart{namespace="a", pod="db-0"}
    values: 0x5 2x5 0x10
  - series: kvs_kept_stores{namespace="a", pod="db-0"}
    values: 0x11 1x10
  alert_rule_test:
  - {eval_time: 6m, alertname: KvsStoresApart}
  - {eval_time: 8m, alertname: KvsStoreKept}
  - eval_time: 8m
    alertname: KvsStoresApart
    exp_alerts:
    - exp_labels: {severity: critical, namespace: a, pod: db-0}
      exp_annotations:
        summary: A cluster has two stores, which do not replicate.
        description: "db-0 reaches nodes whose store was founded apart from its own. Run `kvs cluster rejoin` on each node of one store, and then `kvs cluster merge` there."
        runbook_url: docs/repair/alerts.md#kvsstoresapart
  - eval_time: 14m
    alertname: KvsStoreKept
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, pod: db-0}
      exp_annotations:
        summary: A node started over, and keeps its earlier store.
        description: "That store of db-0 may have writes that the cluster lacks. Run `kvs cluster merge` there, and then `kvs cluster kept --delete`."
        runbook_url: docs/repair/alerts.md#kvsstorekept
- interval: 1m
  input_series:
  - series: kvs_operator_crd_fields_unserved{pod="kvs-operator-0"}
    values: 0x5 3x20
  alert_rule_test:
  - {eval_time: 20m, alertname: KvsCrdsOlder}
  - eval_time: 22m
    alertname: KvsCrdsOlder
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: The CRDs are older than the operator.
        description: "The API server drops 3 fields that the operator supports. Apply crds/ of the operator's release; its log lists the fields."
        runbook_url: docs/repair/alerts.md#kvscrdsolder
- interval: 1m
  input_series:
  - series: kvs_disk_free_bytes{namespace="a", pod="db-1"}
    values: 500x5 300x20 200x5
  - series: kvs_disk_reserve_bytes{namespace="a", pod="db-1"}
    values: 256x40
  alert_rule_test:
  - {eval_time: 15m, alertname: KvsDiskFills}
  - {eval_time: 24m, alertname: KvsDiskFull}
  - eval_time: 22m
    alertname: KvsDiskFills
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, pod: db-1}
      exp_annotations:
        summary: A disk is nearly full.
        description: "db-1 has less free space than one and a half times disk_reserve. Below disk_reserve, it rejects writes."
        runbook_url: docs/repair/alerts.md#kvsdiskfills
  - eval_time: 28m
    alertname: KvsDiskFull
    exp_alerts:
    - exp_labels: {severity: critical, namespace: a, pod: db-1}
      exp_annotations:
        summary: A disk is full, and its node rejects writes.
        description: "db-1 answers writes with 507 and keeps serving reads. Move other files off the disk, or enlarge it, on Kubernetes with storage.size."
        runbook_url: docs/repair/alerts.md#kvsdiskfull
- interval: 1m
  input_series:
  # One node is down: the two others reach only each other.
  - series: kvs_peer_reachable{namespace="a", pod="db-0", peer="1", name="db-1"}
    values: 1x30
  - series: kvs_peer_reachable{namespace="a", pod="db-0", peer="2", name="db-2"}
    values: 1x5 0x25
  - series: kvs_peer_reachable{namespace="a", pod="db-1", peer="0", name="db-0"}
    values: 1x30
  - series: kvs_peer_reachable{namespace="a", pod="db-1", peer="2", name="db-2"}
    values: 1x7 0x23
  # All metrics end: Prometheus uses the last ones for five minutes.
  - series: kvs_mode{pod="db-0", state="normal"}
    values: 1x10
  - series: kvs_peer_refused{namespace="a", pod="db-0", name="db-1"}
    values: 0x5 1x25
  - series: kvs_clock_ahead_seconds{namespace="a", pod="db-1"}
    values: -1x5 -60x25
  - series: kvs_clock_ahead_seconds{namespace="a", pod="db-0"}
    values: 1x30
  alert_rule_test:
  - {eval_time: 11m, alertname: KvsNodeDown}
  - eval_time: 14m
    alertname: KvsNodeDown
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, peer: "2", name: db-2}
      exp_annotations:
        summary: A KVS node is unreachable.
        description: "No peer reaches db-2 (2). The other nodes keep serving, but deployments that wait for all nodes fail. See `kvs cluster status`. If the node is lost for good, remove it with `kvs cluster remove`, or on Kubernetes with spec.forget."
        runbook_url: docs/repair/alerts.md#kvsnodedown
  - {eval_time: 15m, alertname: KvsNoFigures}
  - eval_time: 25m
    alertname: KvsNoFigures
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: There are no metrics of any KVS node.
        description: Other alerts about clusters cannot fire. Check that nodes run, and that Prometheus finds them.
        runbook_url: docs/repair/alerts.md#kvsnofigures
  - {eval_time: 7m, alertname: KvsPeerRefused}
  - eval_time: 9m
    alertname: KvsPeerRefused
    exp_alerts:
    - exp_labels: {severity: critical, namespace: a, pod: db-0, name: db-1}
      exp_annotations:
        summary: A node rejects the writes of a peer.
        description: "db-0 rejects db-1: its clock is wrong, its cluster secret differs, or its version is too old."
        runbook_url: docs/repair/alerts.md#kvspeerrefused
  - {eval_time: 10m, alertname: KvsClockAhead}
  - eval_time: 12m
    alertname: KvsClockAhead
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, pod: db-1}
      exp_annotations:
        summary: A node's clock differs from those of its peers.
        description: "The clock of db-1 is off by 1m 0s: newer writes may lose to older ones."
        runbook_url: docs/repair/alerts.md#kvsclockahead
- interval: 1m
  input_series:
  - series: kvs_backups_total{namespace="a", pod="db-0", result="failure"}
    values: 0x10 1x20
  - series: kvs_backups_total{namespace="a", pod="db-0", result="success"}
    values: 0+1x30
  - series: kvs_audit_tampered{namespace="a", pod="db-1"}
    values: 0x10 1x20
  - series: kvs_audit_dropped_total{namespace="a", pod="db-1"}
    values: 7x10 9x20
  - series: kvs_audit_fills_disk{namespace="a", pod="db-1"}
    values: 0x10 1x20
  - series: kvs_operator_errors_total{kind="KvsCluster", reason="api"}
    values: 0+0x5 0+1x30
  - series: kvs_operator_errors_total{kind="KvsUser", reason="api"}
    values: 0x10 3x25
  alert_rule_test:
  - {eval_time: 9m, alertname: KvsBackupsFail}
  - {eval_time: 9m, alertname: KvsAuditTampered}
  - {eval_time: 9m, alertname: KvsAuditDropped}
  - {eval_time: 12m, alertname: KvsOperatorErrors}
  - {eval_time: 15m, alertname: KvsAuditFillsDisk}
  - eval_time: 17m
    alertname: KvsAuditFillsDisk
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, pod: db-1}
      exp_annotations:
        summary: Archives of the audit log are filling a disk.
        description: Set audit_max_size to a size that fits the disk of db-1, or move its archives elsewhere.
        runbook_url: docs/repair/alerts.md#kvsauditfillsdisk
  - eval_time: 15m
    alertname: KvsBackupsFail
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, pod: db-0, result: failure}
      exp_annotations:
        summary: A backup failed.
        description: "The reason is in the log of db-0 and in `kvs backup status` on that node."
        runbook_url: docs/repair/alerts.md#kvsbackupsfail
  - eval_time: 15m
    alertname: KvsAuditTampered
    exp_alerts:
    - exp_labels: {severity: critical, namespace: a, pod: db-1}
      exp_annotations:
        summary: The audit log of a node was tampered with.
        description: "The log of db-1 has the details. Keep a copy of its disk, and run `kvs audit verify` on it."
        runbook_url: docs/repair/alerts.md#kvsaudittampered
  - eval_time: 15m
    alertname: KvsAuditDropped
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, pod: db-1}
      exp_annotations:
        summary: Entries of the audit log could not be written.
        description: "The reason is in the log of db-1, usually a full disk or queue."
        runbook_url: docs/repair/alerts.md#kvsauditdropped
  - eval_time: 28m
    alertname: KvsOperatorErrors
    exp_alerts:
    - exp_labels: {severity: warning, kind: KvsCluster, reason: api}
      exp_annotations:
        summary: Reconciliations or steps of the KVS operator keep failing.
        description: Kind KvsCluster, reason api. The operator's log has the details.
        runbook_url: docs/repair/alerts.md#kvsoperatorerrors
# After ten healthy minutes, iad is cut off and sin lags. One of the two addresses of sin never works.
- interval: 1m
  input_series:
  - series: kvs_link_up{namespace="a", pod="db-0", peer_site="iad", address="iad:9081"}
    values: 1x10 0x10
  - series: kvs_link_up{namespace="a", pod="db-0", peer_site="sin", address="sin1:9081"}
    values: 0x20
  - series: kvs_link_up{namespace="a", pod="db-0", peer_site="sin", address="sin2:9081"}
    values: 1x20
  - series: kvs_site_connected{namespace="a", pod="db-0", peer_site="iad"}
    values: 1x10 0x10
  - series: kvs_site_connected{namespace="a", pod="db-0", peer_site="sin"}
    values: 1x20
  - series: kvs_site_reachable_lag_seconds{namespace="a", pod="db-0", peer_site="iad"}
    values: 2x10 62+60x10
  - series: kvs_site_reachable_lag_seconds{namespace="a", pod="db-0", peer_site="sin"}
    values: 60x10 90x10
  alert_rule_test:
  - {eval_time: 10m, alertname: KvsLinkDown}
  - {eval_time: 10m, alertname: KvsSiteUnreachable}
  - {eval_time: 10m, alertname: KvsSiteLagging}
  - eval_time: 18m
    alertname: KvsLinkDown
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, peer_site: iad, address: "iad:9081"}
      exp_annotations:
        summary: A link to another site is down.
        description: "No node can open a link to iad:9081. `kvs site list` shows the last error."
        runbook_url: docs/repair/alerts.md#kvslinkdown
  - eval_time: 18m
    alertname: KvsSiteUnreachable
    exp_alerts:
    - exp_labels: {severity: critical, namespace: a, peer_site: iad}
      exp_annotations:
        summary: Another site is not connected.
        description: "This site keeps serving, but exchanges no writes with iad. See `kvs site list` at both sites."
        runbook_url: docs/repair/alerts.md#kvssiteunreachable
  - eval_time: 18m
    alertname: KvsSiteLagging
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, peer_site: sin}
      exp_annotations:
        summary: The writes of another site arrive late.
        description: "Writes of sin from the last 1m 30s may be missing here. See `kvs cluster status`."
        runbook_url: docs/repair/alerts.md#kvssitelagging
# A short failure fires nothing. After twenty minutes, one edge fails and two are silent.
- interval: 1m
  input_series:
  - series: kvs_edges{namespace="a", job="hub", pod="hub-0", state="silent"}
    values: 0x20 2x30
  - series: kvs_edges{namespace="a", job="hub", pod="hub-1", state="silent"}
    values: 0x20 2x30
  - series: kvs_edges{namespace="a", job="hub", pod="hub-0", state="failing"}
    values: 0x20 1x30
  - series: kvs_edges{namespace="a", job="hub", pod="hub-0", state="disabled"}
    values: 5x50
  - series: kvs_edge_failing{namespace="a", job="config", pod="config-a"}
    values: 1x5 0x14 1x30
  - series: kvs_edge_failing{namespace="a", job="config", pod="config-b"}
    values: 0x50
  alert_rule_test:
  - {eval_time: 20m, alertname: KvsEdgesSilent}
  - {eval_time: 20m, alertname: KvsEdgesFailing}
  - {eval_time: 20m, alertname: KvsMirrorFailing}
  - eval_time: 40m
    alertname: KvsEdgesSilent
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, job: hub}
      exp_annotations:
        summary: Edges no longer report to their hub.
        description: "Silent edges of hub: 2. They may serve old values. `kvs edge list` shows their last contact."
        runbook_url: docs/repair/alerts.md#kvsedgessilent
  - eval_time: 40m
    alertname: KvsEdgesFailing
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, job: hub}
      exp_annotations:
        summary: Edges report errors to their hub.
        description: "Failing edges of hub: 1. `kvs edge list` shows their errors."
        runbook_url: docs/repair/alerts.md#kvsedgesfailing
  - eval_time: 40m
    alertname: KvsMirrorFailing
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, job: config}
      exp_annotations:
        summary: An edge is not in sync with its hub.
        description: "Affected nodes of config: 1. They may serve old values. `kvs edge status` shows the reason."
        runbook_url: docs/repair/alerts.md#kvsmirrorfailing
- interval: 1m
  input_series:
  - series: kvs_problems{instance="db1:8080", code="certificate-expired", severity="critical"}
    values: 1x10 stale
  - series: kvs_problems{instance="db1:8080", code="read-only", severity="note"}
    values: 1x20
  alert_rule_test:
  - {eval_time: 4m, alertname: KvsProblem}
  - eval_time: 6m
    alertname: KvsProblem
    exp_alerts:
    - exp_labels: {severity: critical, instance: "db1:8080", code: certificate-expired}
      exp_annotations:
        summary: A KVS node reports a problem.
        description: "db1:8080 reports certificate-expired. `kvs cluster status` there shows the cause and the next step."
        runbook_url: docs/repair/alerts.md#kvsproblem
  - {eval_time: 12m, alertname: KvsProblem}
# The problems of db-0 have alerts of their own. db-1 has run out of inodes, which only its list shows.
- interval: 1m
  input_series:
  - series: kvs_problems{namespace="a", pod="db-0", instance="db0:8080", code="disk-full", severity="critical"}
    values: 1x20
  - series: kvs_disk_free_bytes{namespace="a", pod="db-0", instance="db0:8080"}
    values: 1x20
  - series: kvs_disk_reserve_bytes{namespace="a", pod="db-0", instance="db0:8080"}
    values: 2x20
  - series: kvs_problems{namespace="a", pod="db-0", instance="db0:8080", code="peer-unreachable", severity="warning"}
    values: 1x20
  - series: kvs_peer_reachable{namespace="a", pod="db-0", instance="db0:8080", peer="2", name="db-2"}
    values: 0x20
  - series: kvs_problems{namespace="a", pod="db-0", instance="db0:8080", code="mirror-failing", severity="warning"}
    values: 1x20
  - series: kvs_edge_failing{namespace="a", pod="db-0", instance="db0:8080"}
    values: 1x20
  - series: kvs_problems{namespace="a", pod="db-1", instance="db1:8080", code="peer-disk", severity="warning"}
    values: 1x20
  - series: kvs_problems{namespace="a", pod="db-1", instance="db1:8080", code="disk-full", severity="critical"}
    values: 1x20
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsProblem
    exp_alerts:
    - exp_labels: {severity: critical, namespace: a, pod: db-1, instance: "db1:8080", code: disk-full}
      exp_annotations:
        summary: A KVS node reports a problem.
        description: "db-1 reports disk-full. `kvs cluster status` there shows the cause and the next step."
        runbook_url: docs/repair/alerts.md#kvsproblem
# One node of another site is down, and the writes of the others are late.
- interval: 1m
  input_series:
  - series: kvs_site_connected{namespace="a", pod="db-0", instance="db0:8080", peer_site="iad"}
    values: 1x20
  - series: kvs_site_reachable_lag_seconds{namespace="a", pod="db-0", instance="db0:8080", peer_site="iad"}
    values: 600x20
  - series: kvs_site_members{namespace="a", pod="db-0", instance="db0:8080", peer_site="iad"}
    values: 3x20
  - series: kvs_site_members_reachable{namespace="a", pod="db-0", instance="db0:8080", peer_site="iad"}
    values: 2x20
  - series: kvs_problems{namespace="a", pod="db-0", instance="db0:8080", code="site-lagging", severity="warning"}
    values: 1x20
  - series: kvs_problems{namespace="a", pod="db-0", instance="db0:8080", code="peer-unreachable", severity="warning"}
    values: 1x20
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsSiteLagging
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, peer_site: iad}
      exp_annotations:
        summary: The writes of another site arrive late.
        description: "Writes of iad from the last 10m 0s may be missing here. See `kvs cluster status`."
        runbook_url: docs/repair/alerts.md#kvssitelagging
  - eval_time: 10m
    alertname: KvsProblem
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, pod: db-0, instance: "db0:8080", code: peer-unreachable}
      exp_annotations:
        summary: A KVS node reports a problem.
        description: "db-0 reports peer-unreachable. `kvs cluster status` there shows the cause and the next step."
        runbook_url: docs/repair/alerts.md#kvsproblem
# Two links keep dropping and carry no writes. The members of sin never become reachable in between.
- interval: 1m
  input_series:
  - series: kvs_site_connected{namespace="a", pod="db-0", peer_site="iad"}
    values: 1x2 0 1x2 0 1x2 0 1x2 0 1x2 0
  - series: kvs_site_reachable_lag_seconds{namespace="a", pod="db-0", peer_site="iad"}
    values: 0+60x19
  - series: kvs_site_members{namespace="a", pod="db-0", peer_site="iad"}
    values: 3x19
  - series: kvs_site_members_reachable{namespace="a", pod="db-0", peer_site="iad"}
    values: 3x2 0 3x2 0 3x2 0 3x2 0 3x2 0
  - series: kvs_site_connected{namespace="a", pod="db-0", peer_site="sin"}
    values: 1x2 0 1x2 0 1x2 0 1x2 0 1x2 0
  - series: kvs_site_reachable_lag_seconds{namespace="a", pod="db-0", peer_site="sin"}
    values: 0+60x19
  - series: kvs_site_members{namespace="a", pod="db-0", peer_site="sin"}
    values: 3x19
  - series: kvs_site_members_reachable{namespace="a", pod="db-0", peer_site="sin"}
    values: 0x19
  alert_rule_test:
  - {eval_time: 15m, alertname: KvsSiteUnreachable}
  - eval_time: 15m
    alertname: KvsSiteLagging
    exp_alerts:
    - exp_labels: {severity: warning, namespace: a, peer_site: iad}
      exp_annotations:
        summary: The writes of another site arrive late.
        description: "Writes of iad from the last 15m 0s may be missing here. See `kvs cluster status`."
        runbook_url: docs/repair/alerts.md#kvssitelagging
    - exp_labels: {severity: warning, namespace: a, peer_site: sin}
      exp_annotations:
        summary: The writes of another site arrive late.
        description: "Writes of sin from the last 15m 0s may be missing here. See `kvs cluster status`."
        runbook_url: docs/repair/alerts.md#kvssitelagging
# Only `crashed` and `emptied` are down. The others have a node left, were deleted, are an edge, or have never served.
- interval: 1m
  input_series:
  - {series: 'up{job="crashed", pod="db-0"}', values: 1x4 0x1500}
  - {series: 'kvs_mode{job="crashed", pod="db-0", mode="normal"}', values: 1x4 stale}
  - {series: 'up{job="emptied", pod="db-0"}', values: 1x20 stale}
  - {series: 'kvs_mode{job="emptied", pod="db-0", mode="normal"}', values: 1x4 0x15 stale}
  - {series: 'kvs_mode{job="emptied", pod="db-0", mode="syncing"}', values: 0x4 1x15 stale}
  - {series: 'up{job="degraded", pod="db-0"}', values: 1x4 0x15 stale}
  - {series: 'kvs_mode{job="degraded", pod="db-0", mode="normal"}', values: 1x4 stale}
  - {series: 'up{job="degraded", pod="db-1"}', values: 1x20 stale}
  - {series: 'kvs_mode{job="degraded", pod="db-1", mode="read_only"}', values: 1x20 stale}
  - {series: 'up{job="deleted", pod="db-0"}', values: 1x4 stale}
  - {series: 'kvs_mode{job="deleted", pod="db-0", mode="normal"}', values: 1x4 stale}
  - {series: 'up{job="deleted", pod="another-program"}', values: 1x1500}
  - {series: 'up{job="edge", pod="db-0"}', values: 1x4 0x1500}
  - {series: 'kvs_mode{job="edge", pod="db-0", mode="normal"}', values: 1x4 stale}
  - {series: 'kvs_edge_failing{job="edge", pod="db-0"}', values: 0x4 stale}
  - {series: 'up{job="new", pod="db-0"}', values: 1x20 stale}
  - {series: 'kvs_mode{job="new", pod="db-0", mode="normal"}', values: 0x20 stale}
  - {series: 'kvs_mode{job="new", pod="db-0", mode="syncing"}', values: 1x20 stale}
  alert_rule_test:
  - {eval_time: 9m, alertname: KvsClusterDown}
  - eval_time: 10m
    alertname: KvsClusterDown
    exp_alerts:
    - &crashed
      exp_labels: {severity: critical, job: crashed, pod: db-0}
      exp_annotations:
        summary: No node of a cluster is serving.
        description: db-0 and all other nodes of crashed do not run, are unreachable for Prometheus, or lack their data.
        runbook_url: docs/repair/alerts.md#kvsclusterdown
    - exp_labels: {severity: critical, job: emptied, pod: db-0}
      exp_annotations:
        summary: No node of a cluster is serving.
        description: db-0 and all other nodes of emptied do not run, are unreachable for Prometheus, or lack their data.
        runbook_url: docs/repair/alerts.md#kvsclusterdown
  - {eval_time: 25h, alertname: KvsClusterDown, exp_alerts: [*crashed]}
# The pods of `pending` have no addresses, and so are no targets. Prometheus and the operator both see that `crashed` is down.
- interval: 1m
  input_series:
  - {series: 'kvs_operator_cluster_down{namespace="kvs-system", job="kvs-operator", pod="first", cluster_namespace="shop", cluster_name="pending"}', values: 0x4 1x2 stale}
  - {series: 'kvs_operator_cluster_down{namespace="kvs-system", job="kvs-operator", pod="second", cluster_namespace="shop", cluster_name="pending"}', values: _x7 1x5 0x5}
  - {series: 'kvs_operator_cluster_down{namespace="kvs-system", job="kvs-operator", pod="second", cluster_namespace="shop", cluster_name="crashed"}', values: 0x4 1x20}
  - {series: 'kvs_operator_cluster_down{namespace="kvs-system", job="kvs-operator", pod="second", cluster_namespace="shop", cluster_name="serving"}', values: 0x25}
  - {series: 'up{namespace="shop", job="crashed-peers", pod="crashed-0"}', values: 1x4 0x20}
  - {series: 'kvs_mode{namespace="shop", job="crashed-peers", pod="crashed-0", mode="normal"}', values: 1x4 stale}
  alert_rule_test:
  - {eval_time: 9m, alertname: KvsClusterDown}
  - eval_time: 10m
    alertname: KvsClusterDown
    exp_alerts:
    - exp_labels: {severity: critical, namespace: shop, job: pending-peers, pod: pending-0}
      exp_annotations:
        summary: No node of a cluster is serving.
        description: pending-0 and all other nodes of pending-peers do not run, are unreachable for Prometheus, or lack their data.
        runbook_url: docs/repair/alerts.md#kvsclusterdown
    - &reported-once
      exp_labels: {severity: critical, namespace: shop, job: crashed-peers, pod: crashed-0}
      exp_annotations:
        summary: No node of a cluster is serving.
        description: crashed-0 and all other nodes of crashed-peers do not run, are unreachable for Prometheus, or lack their data.
        runbook_url: docs/repair/alerts.md#kvsclusterdown
  - {eval_time: 15m, alertname: KvsClusterDown, exp_alerts: [*reported-once]}
