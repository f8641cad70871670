//! `?acks=` and `?sites=`: on how many nodes, and at how many sites, a write is on disk when it is acknowledged.

use std::iter;
use std::num::NonZeroU8;

use axum::body::Body;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use kvs_core::acks::RequiredAcksError;
use kvs_core::{Key, RequiredAcks};
use utoipa::openapi::path::OperationBuilder;

use crate::cluster::replication::Copies;
use crate::http::openapi::describe::{Describe as _, response_with, text_like};
use crate::http::request::session;
use crate::http::{Call, Problem};
use crate::node::Node;

/// On how many nodes the write was when the response was sent.
pub(crate) const ACKS: HeaderName = HeaderName::from_static("kvs-acks");
/// At how many sites it was, if it was to wait for sites.
pub(crate) const SITES: HeaderName = HeaderName::from_static("kvs-sites");

/// The parameters `acks` and `sites` of a request.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AckParameters {
    acks: Option<RequiredAcks>,
    sites: Option<NonZeroU8>,
}

impl AckParameters {
    pub(crate) fn take(call: &mut Call) -> Result<Self, Problem> {
        let acks = call.query.take("acks").map(|text| text.parse()).transpose();
        let sites = call.query.take("sites").map(|text| parse_sites(&text)).transpose();
        Ok(Self {
            acks: acks
                .map_err(|error: RequiredAcksError| Problem::query("acks", error.to_string()))?,
            sites: sites.map_err(|reason| Problem::query("sites", reason))?,
        })
    }

    /// What they ask for, at a site with so many members.
    fn copies(self, members: usize) -> Copies {
        let nodes = self.acks.map_or(0, |acks| acks.of(members));
        let is_local = matches!(self.acks, Some(RequiredAcks::Majority | RequiredAcks::All));
        let sites = self.sites.map_or(0, |sites| sites.get().into());
        Copies { nodes, local: if is_local { nodes } else { 0 }, sites }
    }
}

pub(crate) fn parse_sites(text: &str) -> Result<NonZeroU8, String> {
    match text.parse() {
        Ok(RequiredAcks::Count(count)) => Ok(count),
        _ => Err("must be a number of sites from 1 to 255".to_owned()),
    }
}

/// The copies that a write waits for; nothing if the request asks for none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Acks(Option<Copies>);

impl Acks {
    /// What a write of `key` needs, by the parameters or by the metadata of the key.
    pub(crate) async fn of_request(call: &mut Call, key: &Key) -> Result<Self, Problem> {
        let asked = AckParameters::take(call)?;
        Self::check(call, asked, iter::once(key)).await
    }

    /// What a write needs that has no default, and no other parameters.
    pub(crate) async fn of_parameter(call: &mut Call) -> Result<Self, Problem> {
        let asked = AckParameters::take(call)?;
        call.query.finish()?;
        Self::check(call, asked, iter::empty()).await
    }

    /// What writes of `keys` need: what the request asks for, else the most that their metadata does. If fewer nodes
    /// or sites can be reached, nothing is written.
    pub(crate) async fn check(
        call: &Call,
        asked: AckParameters,
        keys: impl Iterator<Item = &Key>,
    ) -> Result<Self, Problem> {
        let (members, reachable) = members(&call.node);
        let mut needed = asked.copies(members);
        for key in keys {
            if let Some(meta) = call.node.database().defaults_for(key).await? {
                let (acks, sites) = (asked.acks.or(meta.acks), asked.sites.or(meta.sites));
                needed = needed.and(AckParameters { acks, sites }.copies(members));
            }
        }
        if reachable.sites < needed.sites {
            return Err(Problem::TooFewSites { needed: needed.sites, reachable: reachable.sites });
        }
        for (needed, reachable) in
            [(needed.local, reachable.local), (needed.nodes, reachable.nodes)]
        {
            if reachable < needed {
                return Err(Problem::TooFewNodes { needed, reachable });
            }
        }
        Ok(Self((needed != Copies::NONE).then_some(needed)))
    }

    /// Waits for the copies after the last write of a request. If they are too few in time, the status is 202: the write
    /// stands.
    pub(crate) async fn wait(self, call: &Call, mut response: Response<Body>) -> Response<Body> {
        let Some(needed) = self.0 else { return response };
        call.session.end_writes(&call.node);
        let copies = count(call, needed).await;
        if !copies.are_at_least(needed) {
            *response.status_mut() = StatusCode::ACCEPTED;
        }
        response.headers_mut().insert(ACKS, HeaderValue::from(copies.nodes));
        if needed.sites > 0 {
            response.headers_mut().insert(SITES, HeaderValue::from(copies.sites));
        }
        response
    }

    /// Waits for the copies after a write that others may follow. Returns whether there were enough in time.
    pub(crate) async fn are_enough(self, call: &Call) -> bool {
        let Some(needed) = self.0 else { return true };
        count(call, needed).await.are_at_least(needed)
    }
}

/// Waits for the `needed` copies of the writes so far. Returns how many there are.
async fn count(call: &Call, needed: Copies) -> Copies {
    call.node.wait_for_acks(needed, session::longest_wait(&call.node, &call.headers)).await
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

/// Describes the parameters and the responses of a write.
pub(crate) fn describe(operation: OperationBuilder) -> OperationBuilder {
    describe_with(operation, "as in the key's metadata, else only the node that receives it")
}

/// The same for a write to which the metadata of its key does not apply.
pub(crate) fn describe_without_default(operation: OperationBuilder) -> OperationBuilder {
    describe_with(operation, "only the node that receives it")
}

fn describe_with(operation: OperationBuilder, default: &str) -> OperationBuilder {
    let accepted = "The write is on this node, but in the time of `session_wait` on fewer others than `acks` or \
                    `sites` asks for. `Kvs-Acks` and `Kvs-Sites` have their numbers, with this node and its site.";
    describe_parameters(operation, default)
        .answers_with(202, response_with(accepted, &[]))
        .refuses(&[409])
}

pub(crate) fn describe_parameters(operation: OperationBuilder, default: &str) -> OperationBuilder {
    let acks = &format!(
        "Respond once so many nodes have the write on disk: a number, or the `majority` or `all` of this \
         node's site. With too few reachable nodes, nothing is written (503). Default: {default}."
    );
    let sites = "The same as `acks` for sites. This site and those with a direct link to it count.";
    operation
        .query(
            "acks",
            text_like("^([1-9][0-9]?|1[0-9]{2}|2[0-4][0-9]|25[0-5]|majority|all)$"),
            acks,
        )
        .query("sites", text_like("^([1-9][0-9]?|1[0-9]{2}|2[0-4][0-9]|25[0-5])$"), sites)
}
