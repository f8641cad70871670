//! Collects all metrics for a request to `/metrics`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kvs_client::ClusterStatus;
use kvs_core::{NodeId, Superseded};
use kvs_edge::status::EdgeStatus;
use kvs_runtime::audit::PeerLogMetrics;
use kvs_runtime::node::{DenialCounts, HealthMode, Node};
use kvs_storage::quotas::Level;
use kvs_storage::store::free_space;
use kvs_system::memory::resident_bytes;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::encoder::{BYTES, MetricsEncoder, SECONDS, load};
use crate::http::app::SharedState;

#[derive(Debug)]
pub(super) struct Scrape {
    pub(super) node: Arc<Node>,
    pub(super) shared: Arc<SharedState>,
    /// `None` if the node is in no cluster, or its replication did not respond.
    pub(super) cluster: Option<ClusterStatus>,
    pub(super) edge: Option<EdgeStatus>,
}

impl Collector for Scrape {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let encoder = &mut MetricsEncoder(&mut encoder);
        self.node(encoder)?;
        self.requests(encoder)?;
        self.writer(encoder)?;
        self.store(encoder)?;
        self.cluster(encoder)?;
        self.edges(encoder)?;
        self.backups(encoder)?;
        self.audit(encoder)
    }
}

impl Scrape {
    fn node(&self, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
        let build = [("version", env!("CARGO_PKG_VERSION"))];
        encoder.info("build", "The version of this program", &build)?;
        let started = i64::try_from(self.node.database().started().0 / 1_000).unwrap_or(i64::MAX);
        encoder.gauge("start_time", "Unix time at which the node started", SECONDS, &started)?;
        let modes = HealthMode::ALL.map(HealthMode::name);
        let help = "1 for the current mode of the node";
        encoder.state("mode", help, modes, self.node.health_mode().name())?;
        match resident_bytes() {
            Some(bytes) => {
                encoder.gauge("resident_memory", "Memory of the process in RAM", BYTES, &bytes)
            }
            None => Ok(()),
        }
    }

    fn requests(&self, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
        let metrics = &self.shared.metrics;
        let counts = metrics.called().flat_map(|(name, operation)| {
            operation
                .by_class()
                .map(move |(class, count)| ([("operation", name), ("status", class)], count))
        });
        encoder.counters("requests", "Requests by status class", None, counts)?;
        encoder.latencies(metrics)?;
        let DenialCounts { credentials, permission } = &self.node.denials;
        let denials = [("credentials", credentials), ("permission", permission)]
            .map(|(of, count)| ([("of", of)], count.load(Ordering::Relaxed)));
        encoder.counters(
            "denials",
            "Requests denied for invalid credentials or missing permissions",
            None,
            denials,
        )?;
        let help = "Requests from other machines that were accepted without TLS, except probes";
        encoder.counter("plain_http_requests", help, self.node.plain_http.admitted())?;
        let limiter = self.node.rate_limiter();
        let refused = limiter.refused().map(|(kind, count)| ([("of", kind.name())], count));
        let help = "Requests refused by a rate limit, by kind of limit";
        encoder.counters("rate_limited", help, None, refused)?;
        let rows = limiter.rows() as u64;
        encoder.gauge(
            "rate_limit_rows",
            "Callers that are tracked for rate limits",
            None,
            &rows,
        )?;
        let responses = &self.node.database().pools().responses;
        encoder.gauge(
            "response_memory",
            "Memory that large requests and responses hold",
            BYTES,
            &(responses.used() as u64),
        )?;
        encoder.gauge(
            "responses_waiting",
            "Large requests and responses that wait for memory",
            None,
            &(responses.waiting() as u64),
        )?;
        let open = self.shared.streams.open() as u64;
        encoder.gauge("streams_open", "Open streams of changes", None, &open)?;
        let held = self.shared.blocking_queries.held() as u64;
        encoder.gauge(
            "blocking_queries",
            "Requests of Consul clients that wait for changes",
            None,
            &held,
        )
    }

    fn writer(&self, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
        let of = self.node.database().writer().metrics();
        encoder.counter("commits", "Committed versions", load(&of.versions))?;
        encoder.counter(
            "commit_groups",
            "Groups of writes, each one flush when durability is sync",
            load(&of.groups),
        )?;
        encoder.counter("collected", "Purged tombstones and expired values", load(&of.purged))?;
        let superseded = Superseded::ALL.iter().zip(&of.superseded);
        let superseded =
            superseded.map(|(reason, count)| ([("reason", reason.name())], load(count)));
        let help = "Versions superseded by another one, by reason";
        encoder.counters("superseded", help, None, superseded)?;
        let conflicts = Superseded::ALL.iter().zip(&of.conflicts);
        let conflicts = conflicts.map(|(reason, count)| ([("reason", reason.name())], load(count)));
        let help = "Writes of this node that lost against concurrent ones, by reason";
        encoder.counters("conflicts", help, None, conflicts)?;
        let waiting = of.waiting_bytes.load(Ordering::Relaxed) as u64;
        encoder.gauge("write_queue", "Size of queued writes", BYTES, &waiting)?;
        let sequence = *self.node.database().writer().committed().borrow();
        encoder.gauge("commit_sequence", "Sequence number of the last commit", None, &sequence)
    }

    fn store(&self, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
        let ready = u64::from(self.node.database().digest().is_ready());
        encoder.gauge("digest_ready", "1 once the digest tree covers the store", None, &ready)?;
        let sizes = self.node.database().store().sizes();
        let sizes = sizes.into_iter().map(|(part, bytes)| ([("part", part)], bytes));
        encoder.gauges(
            "store",
            "Size of the store on disk and in memory, by part",
            BYTES,
            sizes,
        )?;
        // Metrics are public by default, so they name no prefix.
        let fullest = self.node.database().quotas().levels().first().map_or(0, Level::percent);
        let fullest = f64::from(u32::try_from(fullest).unwrap_or(u32::MAX)) / 100.0;
        encoder.gauge(
            "quota_used_ratio",
            "Use of the fullest quota, where 1 is its limit",
            None,
            &fullest,
        )?;
        let settings = self.node.database().settings();
        let reserve = settings.disk_reserve.as_len() as u64;
        let help = "Free disk space below which writes are refused with status 507";
        encoder.gauge("disk_reserve", help, BYTES, &reserve)?;
        match free_space(&settings.data_dir).ok() {
            Some(free) => encoder.gauge(
                "disk_free",
                "Free space on the disk of the data directory",
                BYTES,
                &free,
            ),
            None => Ok(()),
        }
    }

    fn audit(&self, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
        let Some(audit) = self.node.database().audit().metrics() else { return Ok(()) };
        let help = "Entries of the audit log under its signed head";
        encoder.gauge("audit_entries", help, None, &audit.signed)?;
        let help = "Audit log entries that were archived, deleted ones included";
        encoder.gauge("audit_archived_entries", help, None, &audit.archived)?;
        let help = "Audit log entries that were deleted by audit_retention or audit_max_size";
        encoder.gauge("audit_deleted_entries", help, None, &audit.deleted)?;
        let help = "Size of the archives of the audit log";
        encoder.gauge("audit_archives", help, BYTES, &audit.archives.bytes)?;
        let help = "1 while archives of the audit log are filling the disk";
        encoder.gauge("audit_fills_disk", help, None, &u64::from(audit.archives.fills_disk))?;
        encoder.counter(
            "audit_dropped",
            "Audit log entries that could not be written",
            audit.dropped,
        )?;
        let help = "1 once the audit log was found to be altered";
        encoder.gauge("audit_tampered", help, None, &u64::from(audit.tampered))?;
        self.audit_peers(encoder)
    }

    fn audit_peers(&self, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
        if self.cluster.is_none() && self.node.cluster().is_some() {
            // The members are unknown for now. Without this, an alarm would seem resolved.
            return Ok(());
        }
        let peers = self.cluster.iter().flat_map(|status| &status.peers);
        let members =
            peers.filter(|peer| peer.is_joined()).map(|peer| NodeId::new(peer.id)).collect();
        let PeerLogMetrics { consistent, rewritten, silent } =
            self.node.database().audit().peer_metrics(&members);
        let states = [("consistent", consistent), ("rewritten", rewritten), ("silent", silent)];
        let states = states.into_iter().map(|(state, count)| ([("state", state)], count));
        encoder.gauges("audit_peers", "Members by the state of their audit log", None, states)
    }

    fn backups(&self, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
        let status = self.node.backups().status();
        let results = [("success", status.made), ("failure", status.failed)];
        let results = results.into_iter().map(|(result, count)| ([("result", result)], count));
        encoder.counters(
            "backups",
            "Backups since the start of the node, by result",
            None,
            results,
        )?;
        let running = u64::from(status.running.is_some());
        encoder.gauge("backup_running", "1 while a backup is running", None, &running)?;
        if let Some(last) = status.last_success {
            let at = last.created.unwrap_or(0) / 1_000;
            let help = "Unix time of the last successful backup";
            encoder.gauge("backup_last_success_time", help, SECONDS, &at)?;
            encoder.gauge(
                "backup_last_size",
                "Size of the last successful backup",
                BYTES,
                &last.size,
            )?;
        }
        if let Some(took) = status.last_duration {
            let took = Duration::from_millis(took).as_secs_f64();
            encoder.gauge("backup_last_duration", "Duration of the last backup", SECONDS, &took)?;
        }
        Ok(())
    }
}
