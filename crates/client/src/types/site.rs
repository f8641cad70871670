//! The sites of a cluster, and the links between them.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{ClusterStatus, SiteConnection};

/// A site, as seen by this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SiteStatus {
    /// The name.
    pub name: String,
    /// How its writes reach this node: `local` for the own site, `direct` over one link, `relayed` through one other site,
    /// or `none`.
    pub connection: String,
    /// The number of its members.
    pub members: u64,
    /// How many of them are reachable.
    pub reachable: u64,
    /// For another site: this node has all of its writes that are older than this, in milliseconds. It is measured once a
    /// second, so a few seconds are normal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<u64>,
    /// The same without its unreachable members, unless all are unreachable. Nodes before 0.4 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reachable_lag: Option<u64>,
    /// The sites to which it has a working link, as far as this node knows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub linked_to: Vec<String>,
}

impl SiteStatus {
    /// The lag of its reachable members in milliseconds, if it is more than a minute. The alert `KvsSiteLagging` has the same limit.
    pub fn unusual_lag(&self) -> Option<u64> {
        self.reachable_lag.or(self.lag).filter(|lag| *lag > 60_000)
    }

    /// Whether it is the site of this node.
    pub fn is_local(&self) -> bool {
        self.connection() == SiteConnection::Local
    }

    /// Whether its writes can reach this node.
    pub fn is_connected(&self) -> bool {
        self.connection() != SiteConnection::None
    }
}

/// A link of this node's site to another site, or an attempt to open one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LinkStatus {
    /// The other site. Missing if the address has never answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The address that this site dials. Missing if the other site dials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Whether the link works.
    pub up: bool,
    /// The id of the node of this site that has the link, or that reports the error.
    pub gateway: Uuid,
    /// The id of the node at the other end, while the link works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote_gateway: Option<Uuid>,
    /// Why the link does not work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Whether that error ends if this site gives up its store with `kvs cluster rejoin`. Nodes before 0.4 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allows_rejoin: Option<bool>,
}

impl ClusterStatus {
    /// Names each link of this site with its error, unless one of them works.
    pub fn why_unlinked(&self) -> Option<String> {
        let describe = |link: &LinkStatus| {
            let to = link.site.as_deref().or(link.address.as_deref()).unwrap_or_default();
            Some(format!("the link to {to} is down ({})", link.error.as_ref()?))
        };
        let down: Vec<String> = self.links.iter().map(describe).collect::<Option<_>>()?;
        Some(if down.is_empty() { "no link is open".to_owned() } else { down.join("; ") })
    }
}

/// The body of `POST /cluster/site/forget`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ForgetSiteRequest {
    /// The name of the site.
    pub site: String,
}

/// The response of `POST /cluster/site/leave`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SiteDeparture {
    /// The ids of the members that have yet to leave, in their order. The site has left once there are none.
    pub remaining: Vec<Uuid>,
}
