//! Logs the reports of the engine.

use kvs_core::SiteName;
use kvs_core::engine::{Phase, RefusedBy, Report};
use kvs_core::wire::{LinkReport, LinkState, Refusal};

pub(super) fn log(report: &Report) {
    match report {
        Report::Refused { peer, refusal: Refusal::FoundedApart, .. } => tracing::error!(
            %peer,
            "a peer has another store, which was founded apart: both keep their data, and do not \
             replicate. To make them one, run `kvs cluster rejoin` on each node of one store, and then \
             `kvs cluster merge` there. To keep them separate, correct `seed_nodes`"
        ),
        Report::Waiting(waiting) => {
            let next_step = waiting.next_step().map_or_default(|step| format!("; {step}"));
            tracing::info!("this node is empty, and waits for {waiting}{next_step}");
        }
        Report::Refused { peer, refusal, by: RefusedBy::ThisNode } => {
            tracing::warn!(%peer, %refusal, "a peer was refused");
        }
        Report::Refused { peer, refusal, by: RefusedBy::Peer } => {
            tracing::warn!(%peer, %refusal, "a peer refuses this node");
        }
        Report::Phase(phase) => tracing::info!("{}", describe(*phase)),
        Report::BootstrapProgress { percent, versions } => {
            tracing::info!(percent, versions, "initial sync");
        }
        Report::Link(link) => log_link(link),
        Report::Stalled(stall) => tracing::warn!("this node waits for {stall}"),
        Report::CutOff => tracing::warn!(
            "this node reaches no other member, and serves the data that it has; `kvs cluster \
             status` shows why"
        ),
        Report::Failing { peer, error } => {
            tracing::warn!(%peer, error, "replication with a peer keeps failing");
        }
        Report::Synced { counts, .. } if counts.differing == 0 => {}
        Report::Synced { peer, counts, .. } => tracing::info!(
            %peer,
            differing = counts.differing,
            pushed = counts.pushed,
            fetched = counts.fetched,
            "differences repaired"
        ),
        Report::StoreFailed(error) => tracing::error!(error, "replication: the store failed"),
        Report::ProtocolError { peer, error } => {
            tracing::error!(%peer, error, "a peer violated the protocol");
        }
    }
}

const fn describe(phase: Phase) -> &'static str {
    match phase {
        Phase::Uninitialized => "this node is empty and waits to be admitted to its cluster",
        Phase::Bootstrapping => "this node is a member: initial sync has started",
        Phase::Syncing => "this node is a member: syncing with the others, if there are any",
        Phase::Serving => "this node has synced with all reachable members: serving",
    }
}

fn log_link(link: &LinkReport) {
    let (site, address) = (link.site.as_ref().map(SiteName::as_str), link.address.as_deref());
    match &link.state {
        LinkState::Up { remote_gateway, .. } => {
            tracing::info!(site, address, %remote_gateway, "a link to another site is up");
        }
        LinkState::Down(error) | LinkState::Refused { error, .. } => {
            tracing::warn!(site, address, error, "a link to another site is down");
        }
    }
}
