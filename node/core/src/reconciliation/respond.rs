//! The other side of a reconciliation. It keeps no state between messages.

use thiserror::Error;

use super::batch::Page;
use super::message::{
    Explore, Explored, Extra, ListedItems, NodeChildren, NodeDigest, RangeDiff, Root,
};
use super::tree_node::{TreeNode, sum, suspect, without};
use super::{DigestRequest, DigestResponse, FetchList, IndexRow, MAX_SEARCHED, Replica};
use crate::digest::TreePosition;

/// No more records than this share a position: there are 2^64 positions.
const AT_ONE_POSITION: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaResponse {
    pub response: DigestResponse,
    /// Tree nodes that do not match the index: rebuild them.
    pub suspects: Vec<TreeNode>,
}

#[derive(Debug, Error)]
pub enum RespondError<E> {
    #[error("cannot list the records of a range")]
    Read(#[source] E),
    /// The request goes deeper than this node's tree.
    #[error("asked to compare the children of level {level} in a tree of depth {depth}")]
    TooDeep { level: u32, depth: u32 },
}

/// Answers a request. The caller responds with [`DigestResponse::Rebuilding`] while the tree is
/// being rebuilt.
pub fn respond<R: Replica>(
    request: &DigestRequest,
    replica: &R,
) -> Result<ReplicaResponse, RespondError<R::Error>> {
    let mut suspects = Vec::new();
    let response = match request {
        DigestRequest::Root(_) => {
            DigestResponse::Root(Root::new(replica.depth(), TreeNode::ROOT.summary(replica)))
        }
        DigestRequest::Explore(explore) => {
            DigestResponse::Explored(search(explore, replica, &mut suspects)?)
        }
    };
    Ok(ReplicaResponse { response, suspects })
}

/// The keys of the requested records, in the same order. Records that no longer exist are omitted.
pub fn resolve<R: Replica>(fetch: &FetchList, replica: &R) -> Result<Vec<Vec<u8>>, R::Error> {
    let mut records = Vec::with_capacity(fetch.positions().len());
    for position in fetch.positions() {
        records.extend(records_at(position, replica)?);
    }
    Ok(records)
}

/// The keys of the records at a position: hardly ever more than one.
pub fn records_at<R: Replica>(
    position: TreePosition,
    replica: &R,
) -> Result<Vec<Vec<u8>>, R::Error> {
    let next = position.0.checked_add(1).map(TreePosition);
    let found = replica.list(position, next, AT_ONE_POSITION)?;
    Ok(found.into_iter().map(|row| row.record).collect())
}

fn search<R: Replica>(
    explore: &Explore,
    replica: &R,
    suspects: &mut Vec<TreeNode>,
) -> Result<Explored, RespondError<R::Error>> {
    let differing = explore.compare.iter().map(|asked| children(asked, replica));
    let differing = differing.collect::<Result<_, _>>()?;
    let mut left = MAX_SEARCHED;
    let mut lists = Vec::with_capacity(explore.lists.len());
    for list in &explore.lists {
        lists.push(compare(list, replica, &mut left, suspects).map_err(RespondError::Read)?);
    }
    Ok(Explored { differing, lists })
}

fn children<R: Replica>(asked: &NodeChildren, replica: &R) -> Result<u16, RespondError<R::Error>> {
    let (level, depth) = (asked.node.level(), replica.depth());
    if level >= depth {
        return Err(RespondError::TooDeep { level, depth });
    }
    let pairs = asked.node.children().zip(asked.children).enumerate();
    let differs = |(child, theirs): (TreeNode, _)| NodeDigest::of(child.summary(replica)) != theirs;
    Ok(pairs.filter(|(_, pair)| differs(*pair)).fold(0, |bits, (at, _)| bits | 1 << at))
}

fn compare<R: Replica>(
    list: &ListedItems,
    replica: &R,
    left: &mut usize,
    suspects: &mut Vec<TreeNode>,
) -> Result<RangeDiff, R::Error> {
    let Page { rows, cut } = Page::read(replica, list.span, *left)?;
    *left -= rows.len();
    let all = sum(&rows);
    let (missing, extra) = list.hashes.compare(rows);
    // The range was listed because its digest differs. If no record does, a tree is wrong.
    if cut.is_none() && missing.is_empty() && extra.is_empty() {
        suspects.extend(suspect(list.span, all, replica));
    }
    let common = NodeDigest::of(without(all, &extra));
    let extra = extra.iter().map(|row: &IndexRow| Extra::new(row.position, row.version.timestamp));
    Ok(RangeDiff { cut: cut.map(|cut| cut.0), missing, extra: extra.collect(), common })
}
