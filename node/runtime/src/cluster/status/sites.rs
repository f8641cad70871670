//! Sites and links as the API shows them.

use kvs_client::{self as api, LinkStatus, PeerStatus, SiteStatus};
use kvs_core::NodeId;
use kvs_core::engine::{SiteConnection, SiteReplication};
use kvs_core::members::MemberRecords;
use kvs_core::wire::{LinkReport, LinkState};

use super::millis;

pub(super) fn site(site: &SiteReplication) -> SiteStatus {
    let connection = match site.connection {
        SiteConnection::Local => api::SiteConnection::Local,
        SiteConnection::Direct => api::SiteConnection::Direct,
        SiteConnection::Relayed => api::SiteConnection::Relayed,
        SiteConnection::None => api::SiteConnection::None,
    };
    SiteStatus {
        name: site.name.to_string(),
        connection: connection.name().to_owned(),
        members: site.members as u64,
        reachable: site.reachable as u64,
        lag: site.lag.map(millis),
        reachable_lag: site.reachable_lag.map(millis),
        linked_to: site.linked_to.iter().map(ToString::to_string).collect(),
    }
}

pub(super) fn link(link: &LinkReport) -> LinkStatus {
    let (remote_gateway, error) = match &link.state {
        LinkState::Up { remote_gateway, .. } => (Some(remote_gateway.uuid()), None),
        LinkState::Down(error) | LinkState::Refused { error, .. } => (None, Some(error.clone())),
    };
    LinkStatus {
        site: link.site.as_ref().map(ToString::to_string),
        address: link.address.clone(),
        up: error.is_none(),
        gateway: link.gateway.uuid(),
        remote_gateway,
        allows_rejoin: error.is_some().then(|| link.state.allows_rejoin()),
        error,
    }
}

/// Adds what a member has published about itself.
pub(super) fn with_record(peer: PeerStatus, members: &MemberRecords) -> PeerStatus {
    let Some(record) = members.node(NodeId::new(peer.id)) else { return peer };
    PeerStatus { site: Some(record.site.to_string()), secrets: record.secrets.clone(), ..peer }
}
