//! On how many nodes, and at how many sites, a write is on disk when it is acknowledged.

use std::num::NonZeroU8;
use std::time::Duration;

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

/// What the writes of a request wait for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Acks {
    /// The copies without which they fail; nothing if neither the request nor the metadata asks for any.
    pub(crate) needed: Option<Copies>,
    /// Whether that takes the place of the wait for a second copy: each write has `acks`, or needs such a copy anyway.
    replaces_default: bool,
}

impl Acks {
    /// What writes of `keys` need: what the request asks for, else the most that their metadata does.
    pub(crate) async fn of(
        context: &Context,
        asked: AckParameters,
        keys: impl Iterator<Item = &Key>,
    ) -> Result<Self, Error> {
        let (members, _) = members(&context.node);
        let mut needed = asked.copies(members);
        let mut has_key_without_acks = false;
        for key in keys {
            let mut of_key = asked;
            if let Some(meta) = context.database().defaults_for(key).await? {
                of_key.acks = asked.acks.or(meta.acks);
                of_key.sites = asked.sites.or(meta.sites);
            }
            has_key_without_acks |= of_key.acks.is_none();
            needed = needed.and(of_key.copies(members));
        }
        let needs_others = needed.nodes > 1 || needed.sites > 1;
        let replaces_default = needs_others || needed.nodes == 1 && !has_key_without_acks;
        Ok(Self { needed: (needed != Copies::NONE).then_some(needed), replaces_default })
    }

    /// The same before a write. If fewer nodes or sites can be reached, nothing is written.
    pub(crate) async fn check(
        context: &Context,
        asked: AckParameters,
        keys: impl Iterator<Item = &Key>,
    ) -> Result<Self, Error> {
        let acks = Self::of(context, asked, keys).await?;
        let Some(needed) = acks.needed else { return Ok(acks) };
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

    /// Waits for the needed copies of the writes so far, for at most `limit`. Returns how many there are.
    pub(crate) async fn wait(self, context: &Context, limit: Duration) -> Copies {
        let Some(needed) = self.needed else { return Copies::NONE };
        if self.replaces_default {
            context.session.skip_second_copy();
        }
        context.node.wait_for_acks(needed, limit).await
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
