//! On how many nodes, and at how many sites, a write is on disk when it is acknowledged.

use std::num::NonZeroU8;

use kvs_core::{Key, RequiredAcks};
use kvs_runtime::cluster::replication::Copies;
use kvs_runtime::node::Node;

use super::{Context, Error};

/// What a request asks for. It takes precedence over the metadata of its keys.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AckParameters {
    pub(crate) acks: Option<RequiredAcks>,
    pub(crate) sites: Option<NonZeroU8>,
}

impl AckParameters {
    /// What they ask for, at a site with so many members.
    fn copies(self, members: usize) -> Copies {
        let nodes = self.acks.map_or(0, |acks| acks.of(members));
        let is_local = matches!(self.acks, Some(RequiredAcks::Majority | RequiredAcks::All));
        let sites = self.sites.map_or(0, |sites| sites.get().into());
        Copies { nodes, local: if is_local { nodes } else { 0 }, sites }
    }
}

/// The copies that a write waits for; nothing if neither the request nor the metadata asks for any.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Acks(pub(crate) Option<Copies>);

impl Acks {
    /// What writes of `keys` need: what the request asks for, else the most that their metadata does.
    pub(crate) async fn of(
        context: &Context,
        asked: AckParameters,
        keys: impl Iterator<Item = &Key>,
    ) -> Result<Self, Error> {
        let (members, _) = members(&context.node);
        let mut needed = asked.copies(members);
        for key in keys {
            if let Some(meta) = context.database().defaults_for(key).await? {
                let (acks, sites) = (asked.acks.or(meta.acks), asked.sites.or(meta.sites));
                needed = needed.and(AckParameters { acks, sites }.copies(members));
            }
        }
        Ok(Self((needed != Copies::NONE).then_some(needed)))
    }

    /// The same before a write. If fewer nodes or sites can be reached, nothing is written.
    pub(crate) async fn check(
        context: &Context,
        asked: AckParameters,
        keys: impl Iterator<Item = &Key>,
    ) -> Result<Self, Error> {
        let acks = Self::of(context, asked, keys).await?;
        let Some(needed) = acks.0 else { return Ok(acks) };
        let (_, reachable) = members(&context.node);
        if reachable.sites < needed.sites {
            return Err(Error::TooFewSites { needed: needed.sites, reachable: reachable.sites });
        }
        for (needed, reachable) in
            [(needed.local, reachable.local), (needed.nodes, reachable.nodes)]
        {
            if reachable < needed {
                return Err(Error::TooFewNodes { needed, reachable });
            }
        }
        Ok(acks)
    }
}

/// The members of this site that have data, and the copies that can be confirmed now. Both count this node.
fn members(node: &Node) -> (usize, Copies) {
    let Some(cluster) = node.cluster() else { return (1, Copies::on(1, 0)) };
    let coverage = &cluster.engine.latest().coverage;
    (
        1 + coverage.site_members.len(),
        Copies::on(1 + coverage.confirming.len(), coverage.links.len()),
    )
}
