//! Metrics of the operator.

use std::sync::atomic::AtomicI64;
use std::sync::{Mutex, MutexGuard, PoisonError};

use kube::ResourceExt as _;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use kvs_operator_core::crd::KvsCluster;
use kvs_operator_core::status::is_down;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};
use tokio::time::Instant;

/// Content type of [`Metrics::text`].
pub const FORMAT: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct KindLabel {
    kind: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabel {
    reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ErrorLabels {
    kind: &'static str,
    reason: &'static str,
}

/// Prometheus would rename the label `namespace`, and many installations give `cluster` a meaning of their own.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ClusterLabels {
    cluster_name: String,
    cluster_namespace: String,
}

/// The `KvsCluster`s that one controller watches.
type Clusters = Store<DeserializeGuard<KvsCluster>>;

#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    reconciles: Family<KindLabel, Counter>,
    in_progress: Gauge<i64, AtomicI64>,
    steps: Family<ReasonLabel, Counter>,
    errors: Family<ErrorLabels, Counter>,
    seconds: Histogram,
    leader: Gauge<i64, AtomicI64>,
    missing_fields: Gauge<i64, AtomicI64>,
    memory: Gauge<i64, AtomicI64>,
    down: Family<ClusterLabels, Gauge<i64, AtomicI64>>,
    /// They are read for each response, since no reconciliation follows the deletion of a cluster.
    clusters: Mutex<Vec<Clusters>>,
}

impl Default for Metrics {
    fn default() -> Self {
        let reconciles = Family::<KindLabel, Counter>::default();
        let in_progress = Gauge::default();
        let steps = Family::<ReasonLabel, Counter>::default();
        let errors = Family::<ErrorLabels, Counter>::default();
        // From 5 ms to 20 s.
        let seconds = Histogram::new(exponential_buckets(0.005, 2.0, 13));
        let leader = Gauge::default();
        let mut registry = Registry::with_prefix("kvs_operator");
        registry.register("looks", "Reconciliations, by kind of resource", reconciles.clone());
        let text = "Reconciliations in progress, without those that wait for their turn";
        registry.register("looks_under_way", text, in_progress.clone());
        registry.register("steps", "Steps carried out, by operation", steps.clone());
        registry.register(
            "errors",
            "Reconciliations and steps that failed, by kind and reason",
            errors.clone(),
        );
        let text = "Duration of a reconciliation";
        registry.register_with_unit("look", text, Unit::Seconds, seconds.clone());
        registry.register("leader", "Whether this operator is the leader", leader.clone());
        let missing_fields = Gauge::default();
        let text = "Fields that the API server drops because its CRDs are older than the operator";
        registry.register("crd_fields_unserved", text, missing_fields.clone());
        let memory = Gauge::default();
        let text = "Resident memory of the process";
        registry.register_with_unit("resident_memory", text, Unit::Bytes, memory.clone());
        let down = Family::<ClusterLabels, Gauge<i64, AtomicI64>>::default();
        let text = "1 for a KvsCluster that has had data and should run, but has no ready pod";
        registry.register("cluster_down", text, down.clone());
        Self {
            registry,
            reconciles,
            in_progress,
            steps,
            errors,
            seconds,
            leader,
            missing_fields,
            memory,
            down,
            clusters: Mutex::default(),
        }
    }
}

impl Metrics {
    /// Measures a reconciliation until the result is dropped.
    #[must_use]
    pub fn start_reconcile(&self, kind: &'static str) -> ReconcileTimer<'_> {
        self.in_progress.inc();
        ReconcileTimer { metrics: self, kind, began: Instant::now() }
    }

    pub fn count_step(&self, reason: &'static str) {
        self.steps.get_or_create(&ReasonLabel { reason }).inc();
    }

    pub fn count_error(&self, kind: &'static str, reason: &'static str) {
        self.errors.get_or_create(&ErrorLabels { kind, reason }).inc();
    }

    pub fn set_leader(&self, leads: bool) {
        self.leader.set(i64::from(leads));
        if !leads {
            self.clusters().clear();
        }
    }

    /// Reports these clusters for as long as this operator leads, which is when their watch runs.
    pub fn report_clusters(&self, clusters: Clusters) {
        self.clusters().push(clusters);
    }

    fn clusters(&self) -> MutexGuard<'_, Vec<Clusters>> {
        self.clusters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_missing_fields(&self, fields: usize) {
        self.missing_fields.set(i64::try_from(fields).unwrap_or(i64::MAX));
    }

    pub fn text(&self) -> String {
        self.memory.set(resident().unwrap_or_default());
        // The lock also keeps another request from clearing the series before they are encoded.
        let watched = self.clusters();
        let clusters: Vec<_> = watched.iter().flat_map(Store::state).collect();
        self.down.clear();
        for cluster in clusters.iter().filter_map(|cluster| cluster.0.as_ref().ok()) {
            let labels = ClusterLabels {
                cluster_name: cluster.name_any(),
                cluster_namespace: cluster.namespace().unwrap_or_default(),
            };
            self.down.get_or_create(&labels).set(i64::from(is_down(cluster)));
        }
        let mut text = String::new();
        // Writing to a String cannot fail.
        let _ = encode(&mut text, &self.registry);
        drop(watched);
        text
    }
}

/// A reconciliation in progress. Counted when dropped, also if it was aborted.
#[derive(Debug)]
pub struct ReconcileTimer<'a> {
    metrics: &'a Metrics,
    kind: &'static str,
    began: Instant,
}

impl Drop for ReconcileTimer<'_> {
    fn drop(&mut self) {
        let Self { metrics, kind, began } = self;
        metrics.in_progress.dec();
        metrics.reconciles.get_or_create(&KindLabel { kind }).inc();
        metrics.seconds.observe(began.elapsed().as_secs_f64());
    }
}

/// Resident memory in bytes, from the line `VmRSS:     1234 kB` (see `proc_pid_status(5)`), whose unit is
/// 1,024 bytes.
fn resident() -> Option<i64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().strip_suffix("kB")?.trim().parse::<i64>().ok()?.checked_mul(1_024)
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector, watcher};
    use serde_json::json;

    use super::*;

    fn cluster() -> DeserializeGuard<KvsCluster> {
        let metadata = json!({ "name": "db", "namespace": "shop" });
        let object = json!({ "metadata": metadata, "spec": { "storage": { "size": "1Gi" } } });
        serde_json::from_value(object).unwrap()
    }

    /// Also returns the writer of the store, which has one cluster.
    fn with_cluster() -> (Metrics, reflector::store::Writer<DeserializeGuard<KvsCluster>>) {
        let (metrics, (clusters, mut writer)) = (Metrics::default(), reflector::store());
        writer.apply_watcher_event(&watcher::Event::Apply(cluster()));
        metrics.report_clusters(clusters);
        (metrics, writer)
    }

    #[test]
    fn a_cluster_is_reported_until_it_is_deleted_or_another_operator_leads() {
        const SERIES: &str =
            r#"kvs_operator_cluster_down{cluster_name="db",cluster_namespace="shop"} 0"#;
        let (metrics, mut writer) = with_cluster();
        assert!(metrics.text().contains(SERIES));
        writer.apply_watcher_event(&watcher::Event::Delete(cluster()));
        assert!(!metrics.text().contains(SERIES));
        writer.apply_watcher_event(&watcher::Event::Apply(cluster()));
        metrics.set_leader(false);
        assert!(!metrics.text().contains(SERIES));
    }

    #[test]
    fn metrics_of_dashboards_and_alerts_exist() {
        let (metrics, _writer) = with_cluster();
        metrics.count_step("Rollout");
        metrics.count_error("KvsCluster", "api");
        drop(metrics.start_reconcile("KvsCluster"));
        let text = metrics.text();
        for file in [
            include_str!("../../charts/kvs-operator/files/dashboard.json"),
            include_str!("../../charts/kvs-operator/files/alerts.yaml"),
        ] {
            let names = file.split(|c: char| !(c.is_ascii_lowercase() || c == '_'));
            for name in names.filter(|name| name.starts_with("kvs_operator_")) {
                assert!(text.contains(&format!("\n{name}")), "{name} is not in:\n{text}");
            }
        }
    }

    #[test]
    fn metrics_are_counted() {
        let metrics = Metrics::default();
        drop(metrics.start_reconcile("KvsUser"));
        let in_progress = metrics.start_reconcile("KvsCluster");
        metrics.count_step("Rollout");
        metrics.count_error("KvsCluster", "api");
        metrics.set_leader(true);
        let text = metrics.text();
        for line in [
            "kvs_operator_looks_total{kind=\"KvsUser\"} 1",
            "kvs_operator_looks_under_way 1",
            "kvs_operator_errors_total{kind=\"KvsCluster\",reason=\"api\"} 1",
            "kvs_operator_steps_total{reason=\"Rollout\"} 1",
            "kvs_operator_look_seconds_count 1",
            "kvs_operator_leader 1",
        ] {
            assert!(text.contains(line), "{line} is not in:\n{text}");
        }
        drop(in_progress);
        let text = metrics.text();
        assert!(text.contains("kvs_operator_looks_total{kind=\"KvsCluster\"} 1"), "{text}");
        assert!(text.contains("kvs_operator_looks_under_way 0"), "{text}");
    }
}
