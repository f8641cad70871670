# `critical` requires immediate action; `warning` can wait until working hours.
#
# The manual has no public address, so `runbook_url` is a path in the repository, as in the messages of the nodes.
# To get a link, put the address of your copy of the repository before it in your notification template.
groups:
- name: kvs
  rules:
  - alert: KvsProblem
    # A problem is left out while its own alert is pending or firing. Those alerts miss some cases, such as a disk
    # without free inodes.
    expr: |-
      max by (namespace, pod, instance, code, severity) (
        kvs_problems{severity!="note"}
        unless (kvs_problems{code="twin"} and on (namespace, pod) ALERTS{alertname="KvsTwin"})
        unless (kvs_problems{code="disk-full"} and on (namespace, pod) ALERTS{alertname="KvsDiskFull"})
        unless (kvs_problems{code="disk-nearly-full"} and on (namespace, pod) ALERTS{alertname="KvsDiskFills"})
        unless (kvs_problems{code="store-kept"} and on (namespace, pod) ALERTS{alertname="KvsStoreKept"})
        unless (kvs_problems{code="backup-failed"} and on (namespace, pod) ALERTS{alertname="KvsBackupsFail"})
        unless (kvs_problems{code="founded-apart"} and on (namespace, pod) ALERTS{alertname="KvsStoresApart"})
        unless (kvs_problems{code="peer-refused"} and on (namespace, pod) ALERTS{alertname="KvsPeerRefused"})
        unless (kvs_problems{code="peer-out-of-sync"} and on (namespace, pod) ALERTS{alertname="KvsDiverging"})
        unless (kvs_problems{code="audit-tampered"} and on (namespace, pod) ALERTS{alertname="KvsAuditTampered"})
        unless (kvs_problems{code="audit-rewritten"} and on (namespace, pod) ALERTS{alertname="KvsAuditRewritten"})
        unless (kvs_problems{code="audit-silent"} and on (namespace, pod) ALERTS{alertname="KvsAuditSilent"})
        unless (kvs_problems{code="audit-fills-disk"} and on (namespace, pod) ALERTS{alertname="KvsAuditFillsDisk"})
        unless (kvs_problems{code="clock-wrong"} and on (namespace, pod) ALERTS{alertname="KvsClockAhead"})
        unless (kvs_problems{code="clocks-differ"} and on (namespace) ALERTS{alertname="KvsClockAhead"})
        unless (kvs_problems{code="peer-disk"} and on (namespace) ALERTS{alertname="KvsDiskFull"})
        unless (kvs_problems{code="peer-unreachable"} and on (namespace) ALERTS{alertname="KvsNodeDown"})
        unless (kvs_problems{code="site-unreachable"} and on (namespace) ALERTS{alertname="KvsSiteUnreachable"})
        unless (kvs_problems{code="site-lagging"} and on (namespace) ALERTS{alertname="KvsSiteLagging"})
        unless (kvs_problems{code="link-down"} and on (namespace) ALERTS{alertname="KvsLinkDown"})
        unless (kvs_problems{code="mirror-failing"} and on (namespace, job) ALERTS{alertname="KvsMirrorFailing"})
      ) > 0
    for: 5m
    labels: {severity: "{{ $labels.severity }}"}
    annotations:
      summary: A KVS node reports a problem.
      description: "{{ or $labels.pod $labels.instance }} reports {{ $labels.code }}. `kvs cluster status` there shows the cause and the next step."
      runbook_url: docs/repair/alerts.md#kvsproblem
  - alert: KvsNodeDown
    expr: max by (namespace, peer, name) (kvs_peer_reachable) == 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A KVS node is unreachable.
      description: "No peer reaches {{ $labels.name }} ({{ $labels.peer }}). The other nodes keep serving, but deployments that wait for all nodes fail. See `kvs cluster status`. If the node is lost for good, remove it with `kvs cluster remove`, or on Kubernetes with spec.forget."
      runbook_url: docs/repair/alerts.md#kvsnodedown
  - alert: KvsClusterDown
    # KvsNodeDown needs a node that reports the others. Here, a target counts as a node if it has served within a day, or
    # while this alert lasts. A deleted or hibernated cluster has no targets, and an edge may be offline.
    # Pending pods are no targets either, so the operator reports its clusters too. Its series gets the labels of the
    # cluster's first pod, so that an outage that both see raises no additional alert.
    expr: |-
      max by (namespace, job, pod) (up)
      and on (namespace, job, pod) (max_over_time(kvs_mode{mode!="syncing"}[1d]) == 1 or ALERTS{alertname="KvsClusterDown"})
      unless on (namespace, job) kvs_mode{mode!="syncing"} == 1
      unless on (namespace, job) max_over_time(kvs_edge_failing[1d])
      or max by (namespace, job, pod) (
        label_replace(label_replace(label_replace(max by (cluster_namespace, cluster_name) (kvs_operator_cluster_down) == 1,
          "namespace", "$1", "cluster_namespace", "(.+)"),
          "job", "$1-peers", "cluster_name", "(.+)"),
          "pod", "$1-0", "cluster_name", "(.+)")
      )
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: No node of a cluster is serving.
      description: "{{ $labels.pod }} and all other nodes of {{ $labels.job }} do not run, are unreachable for Prometheus, or lack their data."
      runbook_url: docs/repair/alerts.md#kvsclusterdown
  - alert: KvsNoFigures
    expr: absent_over_time(kvs_mode[5m])
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: There are no metrics of any KVS node.
      description: Other alerts about clusters cannot fire. Check that nodes run, and that Prometheus finds them.
      runbook_url: docs/repair/alerts.md#kvsnofigures
  - alert: KvsDiverging
    expr: max by (namespace, pod, name) (kvs_peer_agreed_age_seconds) > 300
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Two nodes have not been in sync for five minutes.
      description: "{{ $labels.pod }} and {{ $labels.name }} were last in sync {{ $value | humanizeDuration }} ago."
      runbook_url: docs/repair/alerts.md#kvsdiverging
  - alert: KvsPeerRefused
    expr: max by (namespace, pod, name) (kvs_peer_refused) > 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: A node rejects the writes of a peer.
      description: "{{ $labels.pod }} rejects {{ $labels.name }}: its clock is wrong, its cluster secret differs, or its version is too old."
      runbook_url: docs/repair/alerts.md#kvspeerrefused
  - alert: KvsLinkDown
    expr: >-
      max by (namespace, peer_site, address) (kvs_link_up{address!=""}) == 0
      unless on (namespace, peer_site) kvs_link_up == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A link to another site is down.
      description: "No node can open a link to {{ $labels.address }}. `kvs site list` shows the last error."
      runbook_url: docs/repair/alerts.md#kvslinkdown
  - alert: KvsSiteUnreachable
    expr: max by (namespace, peer_site) (kvs_site_connected) == 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: Another site is not connected.
      description: "This site keeps serving, but exchanges no writes with {{ $labels.peer_site }}. See `kvs site list` at both sites."
      runbook_url: docs/repair/alerts.md#kvssiteunreachable
  - alert: KvsSiteLagging
    # A link that keeps dropping resets KvsSiteUnreachable, so it must not reset this alert. The range of 4m is shorter
    # than `for`, so that a lasting outage fires only that one.
    expr: >-
      max by (namespace, peer_site) (kvs_site_reachable_lag_seconds and max_over_time(kvs_site_connected[4m]) == 1) > 60
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The writes of another site arrive late.
      description: "Writes of {{ $labels.peer_site }} from the last {{ $value | humanizeDuration }} may be missing here. See `kvs cluster status`."
      runbook_url: docs/repair/alerts.md#kvssitelagging
  - alert: KvsEdgesSilent
    expr: max by (namespace, job) (kvs_edges{state="silent"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Edges no longer report to their hub.
      description: "Silent edges of {{ $labels.job }}: {{ $value }}. They may serve old values. `kvs edge list` shows their last contact."
      runbook_url: docs/repair/alerts.md#kvsedgessilent
  - alert: KvsEdgesFailing
    expr: max by (namespace, job) (kvs_edges{state="failing"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Edges report errors to their hub.
      description: "Failing edges of {{ $labels.job }}: {{ $value }}. `kvs edge list` shows their errors."
      runbook_url: docs/repair/alerts.md#kvsedgesfailing
  - alert: KvsMirrorFailing
    expr: sum by (namespace, job) (kvs_edge_failing) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: An edge is not in sync with its hub.
      description: "Affected nodes of {{ $labels.job }}: {{ $value }}. They may serve old values. `kvs edge status` shows the reason."
      runbook_url: docs/repair/alerts.md#kvsmirrorfailing
  - alert: KvsClockAhead
    expr: max by (namespace, pod) (abs(kvs_clock_ahead_seconds)) > 5
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A node's clock differs from those of its peers.
      description: "The clock of {{ $labels.pod }} is off by {{ $value | humanizeDuration }}: newer writes may lose to older ones."
      runbook_url: docs/repair/alerts.md#kvsclockahead
  - alert: KvsTwin
    expr: max by (namespace, pod) (kvs_twin) > 0
    labels: {severity: critical}
    annotations:
      summary: Two processes use the same node id.
      description: "Another process uses the node id of {{ $labels.pod }}, since a disk was copied. Stop one of them."
      runbook_url: docs/repair/alerts.md#kvstwin
  - alert: KvsStoresApart
    expr: max by (namespace, pod) (kvs_peers_founded_apart) > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: A cluster has two stores, which do not replicate.
      description: "{{ $labels.pod }} reaches nodes whose store was founded apart from its own. Run `kvs cluster rejoin` on each node of one store, and then `kvs cluster merge` there."
      runbook_url: docs/repair/alerts.md#kvsstoresapart
  - alert: KvsStoreKept
    expr: max by (namespace, pod) (kvs_kept_stores) > 0
    labels: {severity: warning}
    annotations:
      summary: A node started over, and keeps its earlier store.
      description: "That store of {{ $labels.pod }} may have writes that the cluster lacks. Run `kvs cluster merge` there, and then `kvs cluster kept --delete`."
      runbook_url: docs/repair/alerts.md#kvsstorekept
  - alert: KvsErrors
    # Probes do not count: `/readyz` returns 503 whenever a node starts or stops. Other alerts name a lasting cause.
    expr: >-
      sum by (namespace, pod) (rate(kvs_requests_total{operation!~"livez|readyz", status="5xx"}[5m]))
      / sum by (namespace, pod) (rate(kvs_requests_total{operation!~"livez|readyz"}[5m])) > 0.01
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: A node fails more than one in a hundred requests.
      description: "{{ $labels.pod }} answers {{ $value | humanizePercentage }} of its requests with a server error (5xx)."
      runbook_url: docs/repair/alerts.md#kvserrors
  - alert: KvsDiskFull
    expr: max by (namespace, pod) (kvs_disk_free_bytes - kvs_disk_reserve_bytes) < 0
    labels: {severity: critical}
    annotations:
      summary: A disk is full, and its node rejects writes.
      description: "{{ $labels.pod }} answers writes with 507 and keeps serving reads. Move other files off the disk, or enlarge it, on Kubernetes with storage.size."
      runbook_url: docs/repair/alerts.md#kvsdiskfull
  - alert: KvsDiskFills
    expr: max by (namespace, pod) (kvs_disk_free_bytes / kvs_disk_reserve_bytes) < 1.5
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A disk is nearly full.
      description: "{{ $labels.pod }} has less free space than one and a half times disk_reserve. Below disk_reserve, it rejects writes."
      runbook_url: docs/repair/alerts.md#kvsdiskfills
  - alert: KvsBackupsFail
    expr: increase(kvs_backups_total{result="failure"}[1d]) > 0
    labels: {severity: warning}
    annotations:
      summary: A backup failed.
      description: "The reason is in the log of {{ $labels.pod }} and in `kvs backup status` on that node."
      runbook_url: docs/repair/alerts.md#kvsbackupsfail
  - alert: KvsAuditTampered
    expr: max by (namespace, pod) (kvs_audit_tampered) > 0
    labels: {severity: critical}
    annotations:
      summary: The audit log of a node was tampered with.
      description: "The log of {{ $labels.pod }} has the details. Keep a copy of its disk, and run `kvs audit verify` on it."
      runbook_url: docs/repair/alerts.md#kvsaudittampered
  - alert: KvsAuditRewritten
    expr: max by (namespace, pod) (kvs_audit_peers{state="rewritten"}) > 0
    labels: {severity: critical}
    annotations:
      summary: A node rewrote its audit log.
      description: "{{ $labels.pod }} has recorded a different head of that log. `kvs audit head` on {{ $labels.pod }} lists the node. Once you have examined it, run `kvs audit acknowledge NODE` there."
      runbook_url: docs/repair/alerts.md#kvsauditrewritten
  - alert: KvsAuditSilent
    expr: max by (namespace, pod) (kvs_audit_peers{state="silent"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A node no longer reports the head of its audit log.
      description: "`kvs audit head` on {{ $labels.pod }} lists the node. Its audit log may be disabled."
      runbook_url: docs/repair/alerts.md#kvsauditsilent
  - alert: KvsAuditDropped
    expr: increase(kvs_audit_dropped_total[15m]) > 0
    labels: {severity: warning}
    annotations:
      summary: Entries of the audit log could not be written.
      description: "The reason is in the log of {{ $labels.pod }}, usually a full disk or queue."
      runbook_url: docs/repair/alerts.md#kvsauditdropped
  - alert: KvsAuditFillsDisk
    expr: max by (namespace, pod) (kvs_audit_fills_disk) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Archives of the audit log are filling a disk.
      description: "Set audit_max_size to a size that fits the disk of {{ $labels.pod }}, or move its archives elsewhere."
      runbook_url: docs/repair/alerts.md#kvsauditfillsdisk
- name: kvs-operator
  rules:
  - alert: KvsOperatorMissing
    expr: absent(kvs_operator_leader) or sum(kvs_operator_leader) == 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: No KVS operator is active.
      description: Clusters keep serving, but nothing is changed or repaired until an operator is active.
      runbook_url: docs/repair/alerts.md#kvsoperatormissing
  - alert: KvsOperatorErrors
    expr: sum by (kind, reason) (increase(kvs_operator_errors_total[10m])) > 5
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: Reconciliations or steps of the KVS operator keep failing.
      description: "Kind {{ $labels.kind }}, reason {{ $labels.reason }}. The operator's log has the details."
      runbook_url: docs/repair/alerts.md#kvsoperatorerrors
  - alert: KvsCrdsOlder
    expr: max(kvs_operator_crd_fields_unserved) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The CRDs are older than the operator.
      description: "The API server drops {{ $value }} fields that the operator supports. Apply crds/ of the operator's release; its log lists the fields."
      runbook_url: docs/repair/alerts.md#kvscrdsolder
