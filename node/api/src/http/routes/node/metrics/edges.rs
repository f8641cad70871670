//! Metrics of an edge, and of the edges of a hub. `GET /api/edges` has each edge: thousands of labels would not do here.

use std::fmt;

use kvs_edge::status::Edge;

use super::encoder::{MetricsEncoder, SECONDS};
use super::scrape::Scrape;

impl Scrape {
    pub(super) fn edges(&self, encoder: &mut MetricsEncoder<'_, '_>) -> fmt::Result {
        let edges = self.node.edges();
        let count = |state| edges.iter().filter(|edge| edge.state == state).count() as u64;
        let counts = Edge::STATES.map(|state| ([("state", state)], count(state)));
        encoder.gauges("edges", "Edges of this hub, by their last reports", None, counts)?;
        let pending: u64 = edges.iter().map(|edge| edge.pending_writes.min(u32::MAX.into())).sum();
        let help = "Keys that the edges of this hub had yet to push, by their last reports";
        encoder.gauge("edges_pending_writes", help, None, &pending)?;

        let Some(own) = &self.edge else { return Ok(()) };
        let contact = own.last_contact.unwrap_or(0) / 1_000;
        let help = "Unix time of the last answer of the hub to this edge";
        encoder.gauge("edge_last_contact_timestamp", help, SECONDS, &contact)?;
        encoder.gauge(
            "edge_pending_writes",
            "Keys that this edge has yet to push",
            None,
            &own.pending_writes,
        )?;
        encoder.gauge(
            "edge_failing",
            "1 if `kvs edge status` shows an error",
            None,
            &u64::from(own.error.is_some()),
        )
    }
}
