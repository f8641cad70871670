//! The members of a cluster. Watermarks wait for each of them, whether or not it can be reached.
//!
//! Each member has a record of its own, `_system/members/{node id}`, replicated like any other.
//! Which nodes can be reached is up to the [`failure_detector`](crate::failure_detector), and never
//! decides which nodes are members.
//!
//! A member at a site also has `_system/nodes/{node id}`, which it keeps up to date itself. If it rewrote its member record
//! instead, that could overwrite the state `Forgotten`.
//!
//! When a member is forgotten, or admitted again with an empty store, the cluster keeps a **receipt**: what it had
//! [seen](crate::seen::Seen) by then. The member's old store has no proof that its last writes arrived. Once those are deleted
//! and purged, a merge of that store would take them for new ones without the receipt.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::clock::{Timestamp, UnixMillis};
use crate::id::NodeId;
use crate::key::{Key, KeyError, RecordId};
use crate::site::SiteName;

/// The prefix of the members' records.
pub const PREFIX: &str = "_system/members";
/// The prefix of the [`NodeRecord`]s.
pub const NODES_PREFIX: &str = "_system/nodes";
const RECEIPTS_PREFIX: &str = "_system/receipts";
/// The prefixes of all records about members.
pub const PREFIXES: [&str; 3] = [PREFIX, NODES_PREFIX, RECEIPTS_PREFIX];

pub fn is_about_member(key: &Key) -> bool {
    key.is_system() && PREFIXES.iter().any(|prefix| key.as_str().starts_with(prefix))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// Has data; watermarks wait for it.
    Joined,
    /// Left after other members had its data.
    Left,
    /// An administrator removed it. Data that only this node had is lost to the cluster.
    Forgotten,
}

/// The value of a member's record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub node: NodeId,
    pub name: String,
    #[serde(rename = "joined")]
    pub first_started: UnixMillis,
    /// New whenever the node is admitted with an empty store: what was synced with it before no
    /// longer counts.
    pub admission: u64,
    #[serde(rename = "standing")]
    pub state: MemberState,
}

impl Member {
    /// The record of a member. Never fails for a well-formed id.
    pub fn record(node: NodeId) -> Result<RecordId, KeyError> {
        Key::system(&format!("{PREFIX}/{node}")).map(RecordId::value)
    }

    /// The record of the receipt for the store that the member had with this admission.
    pub fn receipt(&self) -> Result<RecordId, KeyError> {
        let Self { node, admission, .. } = self;
        Key::system(&format!("{RECEIPTS_PREFIX}/{node}/{admission}")).map(RecordId::value)
    }

    /// Reads the value of a record; nothing if it is malformed.
    pub fn parse(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }

    pub fn to_json(&self) -> Vec<u8> {
        // A struct of numbers, strings and a unit enum always serializes.
        serde_json::to_vec(self).unwrap_or_default()
    }
}

/// What is stored in the record of a member.
///
/// Records replicate in any order, so the departure of a member can arrive before the admission of its successor. A node
/// would then wait for neither, and purge tombstones that the successor lacks. A departure therefore includes the records
/// of the members that remain, which count until their own arrive.
#[derive(Debug, Serialize, Deserialize)]
pub struct StoredMember {
    #[serde(flatten)]
    member: Member,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    remaining: Vec<(Member, Option<NodeRecord>)>,
    /// Only in the record of a member that has left, and not in those of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<Handover>,
}

/// What a leaving member has passed to the others.
///
/// After the handover has begun, the member writes only system records: its departure, and the conflicts that it still notices.
/// Its log ends with the departure, so other members may never get an [interval](crate::seen::Interval) with those writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// Everything written up to here was on another member before the departure.
    pub up_to: Timestamp,
    /// The member's last write among that, if it has accepted one since its start.
    pub last_write: Option<Timestamp>,
}

/// What members at other sites need to know of a node, since they get no hello from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    pub node: NodeId,
    pub site: SiteName,
    /// The newest format of versions that it reads.
    pub newest_format: u8,
    /// The fingerprints of the secrets in its cluster file.
    pub secrets: Vec<String>,
}

impl NodeRecord {
    /// Never fails for a well-formed id.
    pub fn record(node: NodeId) -> Result<RecordId, KeyError> {
        Key::system(&format!("{NODES_PREFIX}/{node}")).map(RecordId::value)
    }
}

/// Identifies a list of members by its content: two nodes with the same id wait for the same
/// members.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct MemberListId(pub u64);

/// The records of every member there ever was, by id: also of those that left or were forgotten.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberRecords {
    members: BTreeMap<NodeId, Member>,
    nodes: BTreeMap<NodeId, NodeRecord>,
}

/// What two nodes compare when they meet, to find out whether they are of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembershipSummary {
    /// The joined members with their admissions.
    pub members: Vec<(NodeId, u64)>,
    /// Members that left or were forgotten.
    pub departed: Vec<NodeId>,
    /// When the oldest joined member first started.
    pub oldest: UnixMillis,
}

/// Whether two nodes that have data are of one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum ClusterRelation {
    Same,
    /// The other node was removed from this one's cluster, and starts over.
    KeepThis,
    /// This node was removed from the other one's cluster, and starts over.
    KeepOther,
    /// Two stores that were founded apart, or two halves that forgot each other. Neither knows the deletes of the other,
    /// and only a person knows which of them matters.
    Apart,
}

impl ClusterRelation {
    /// Decides from both summaries alone, so that both nodes come to the same result.
    pub fn between(me: (NodeId, &MembershipSummary), other: (NodeId, &MembershipSummary)) -> Self {
        let ((my_id, mine), (their_id, theirs)) = (me, other);
        let shares_member = mine.members.iter().any(|member| theirs.members.contains(member));
        // One id proves nothing: two clusters may have admitted the same empty node, of which one received it.
        let was_one_cluster = mine.all_ids().filter(|id| theirs.knows(*id)).count() >= 2;
        let each_other =
            mine.lists_departed_member_of(theirs) && theirs.lists_departed_member_of(mine);
        match (theirs.has_departed(my_id), mine.has_departed(their_id)) {
            (false, false) if shares_member => Self::Same,
            (true, false) if was_one_cluster && !each_other => Self::KeepOther,
            (false, true) if was_one_cluster && !each_other => Self::KeepThis,
            _ => Self::Apart,
        }
    }
}

impl MembershipSummary {
    /// The ids of the joined members.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().map(|(node, _)| *node)
    }

    /// Whether the node is a joined member.
    pub fn lists(&self, node: NodeId) -> bool {
        self.ids().any(|id| id == node)
    }

    /// Which of two stores without writes of clients gives way.
    pub fn ranks_below(&self, other: &Self) -> bool {
        self.rank() < other.rank()
    }

    fn all_ids(&self) -> impl Iterator<Item = NodeId> {
        self.ids().chain(self.departed.iter().copied())
    }

    fn knows(&self, node: NodeId) -> bool {
        self.lists(node) || self.has_departed(node)
    }

    fn has_departed(&self, node: NodeId) -> bool {
        self.departed.contains(&node)
    }

    fn lists_departed_member_of(&self, other: &Self) -> bool {
        other.ids().any(|node| self.has_departed(node))
    }

    /// More members win, then the oldest member; the rest makes the order total.
    fn rank(&self) -> (usize, u64, &[(NodeId, u64)]) {
        (self.members.len(), u64::MAX - self.oldest.0, &self.members)
    }
}

impl MemberRecords {
    pub fn from_stored(stored: Vec<StoredMember>, nodes: Vec<NodeRecord>) -> Self {
        let mut records: Self = stored.iter().map(|stored| stored.member.clone()).collect();
        for (member, node) in stored.into_iter().flat_map(|stored| stored.remaining) {
            records.members.entry(member.node).or_insert(member);
            records.nodes.extend(node.map(|record| (record.node, record)));
        }
        records.nodes.extend(nodes.into_iter().map(|record| (record.node, record)));
        records
    }

    /// The JSON of the [`StoredMember`] that a node with these records writes.
    pub fn to_stored(&self, member: &Member, handover: Option<Handover>) -> Vec<u8> {
        let departs = member.state != MemberState::Joined;
        let others = self.joined().filter(|other| departs && other.node != member.node);
        let remaining =
            others.map(|other| (other.clone(), self.node(other.node).cloned())).collect();
        let stored = StoredMember { member: member.clone(), remaining, handover };
        serde_json::to_vec(&stored).unwrap_or_default()
    }

    pub fn insert(&mut self, member: Member) {
        self.members.insert(member.node, member);
    }

    pub fn get(&self, node: NodeId) -> Option<&Member> {
        self.members.get(&node)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Member> + Clone {
        self.members.values()
    }

    pub fn joined(&self) -> impl Iterator<Item = &Member> + Clone {
        self.iter().filter(|member| member.state == MemberState::Joined)
    }

    pub fn is_joined(&self, node: NodeId) -> bool {
        self.get(node).is_some_and(|member| member.state == MemberState::Joined)
    }

    #[cfg(test)]
    pub fn insert_node(&mut self, record: NodeRecord) {
        self.nodes.insert(record.node, record);
    }

    pub fn node(&self, node: NodeId) -> Option<&NodeRecord> {
        self.nodes.get(&node)
    }

    pub fn site_of(&self, node: NodeId) -> Option<&SiteName> {
        self.node(node).map(|record| &record.site)
    }

    /// The joined members of a site.
    pub fn at_site(&self, site: &SiteName) -> impl Iterator<Item = &Member> {
        self.joined().filter(move |member| self.site_of(member.node) == Some(site))
    }

    pub fn has_several_sites(&self) -> bool {
        let mut records = self.nodes.values().filter(|record| self.is_joined(record.node));
        records.next().is_some_and(|first| records.any(|other| other.site != first.site))
    }

    pub fn list_id(&self) -> MemberListId {
        let mut hasher = blake3::Hasher::new();
        for member in self.joined() {
            hasher.update(member.node.as_bytes()).update(&member.admission.to_le_bytes());
        }
        let (first, _) = hasher
            .finalize()
            .as_bytes()
            .split_first_chunk()
            .map_or_else(|| ([0; 8], [].as_slice()), |(first, rest)| (*first, rest));
        MemberListId(u64::from_le_bytes(first))
    }

    /// Whether the node left or was forgotten.
    pub fn has_departed(&self, node: NodeId) -> bool {
        self.get(node).is_some_and(|member| member.state != MemberState::Joined)
    }

    pub fn summary(&self) -> MembershipSummary {
        let gone = self.iter().filter(|member| member.state != MemberState::Joined);
        MembershipSummary {
            members: self.joined().map(|member| (member.node, member.admission)).collect(),
            departed: gone.map(|member| member.node).collect(),
            oldest: self.joined().map(|member| member.first_started).min().unwrap_or_default(),
        }
    }
}

impl FromIterator<Member> for MemberRecords {
    fn from_iter<I: IntoIterator<Item = Member>>(members: I) -> Self {
        let members = members.into_iter().map(|member| (member.node, member)).collect();
        Self { members, nodes: BTreeMap::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u8, started: u64) -> Member {
        Member {
            node: NodeId::from_bytes([id; 16]),
            name: format!("node-{id}"),
            first_started: UnixMillis(started),
            admission: 7,
            state: MemberState::Joined,
        }
    }

    #[test]
    fn a_departure_makes_the_remaining_members_known_until_their_own_records_arrive() {
        let known = MemberRecords::from_iter([member(1, 5), member(2, 5)]);
        let left = |id| Member { state: MemberState::Left, ..member(id, 5) };
        let joined_after = |departures: &[u8]| {
            let read =
                |id: &u8| serde_json::from_slice(&known.to_stored(&left(*id), None)).unwrap();
            let records =
                MemberRecords::from_stored(departures.iter().map(read).collect(), Vec::new());
            records.joined().cloned().collect::<Vec<_>>()
        };
        assert_eq!(joined_after(&[1]), [member(2, 5)]);
        assert_eq!(joined_after(&[1, 2]), []);
        let handover = Handover { up_to: Timestamp::MAX, last_write: Some(Timestamp::MIN) };
        assert_eq!(
            Member::parse(&known.to_stored(&left(1), Some(handover))),
            Some(left(1)),
            "as earlier releases read it"
        );
        assert_eq!(known.to_stored(&member(1, 5), None), member(1, 5).to_json());
    }

    #[test]
    fn a_record_reads_back() {
        let member = member(1, 5);
        assert_eq!(Member::parse(&member.to_json()), Some(member.clone()));
        assert_eq!(Member::parse(b"{}"), None);
        let json = r#"{"node":"01010101-0101-0101-0101-010101010101","name":"node-1","joined":5,"admission":7,"standing":"joined"}"#;
        assert_eq!(
            String::from_utf8(member.to_json()).unwrap(),
            json,
            "as earlier releases write it"
        );
        let key = Member::record(member.node).unwrap().key;
        assert_eq!(key.as_str(), format!("{PREFIX}/{}", member.node));
    }

    #[test]
    fn the_list_id_depends_on_members_and_admissions_only() {
        let all: MemberRecords = [member(1, 5), member(2, 3)].into_iter().collect();
        let name = all.list_id();
        let with = |change: fn(&mut Member)| {
            let mut members = all.clone();
            let mut second = member(2, 3);
            change(&mut second);
            members.insert(second);
            members.list_id()
        };
        assert_eq!(with(|member| member.name = "other".into()), name);
        assert_ne!(with(|member| member.state = MemberState::Left), name);
        assert_ne!(with(|member| member.admission = 8), name);
    }

    /// The summary of members that first started at such times, and of forgotten nodes.
    fn summary(counted: &[(u8, u64)], gone: &[u8]) -> MembershipSummary {
        let state = |state| move |member| Member { state, ..member };
        let counted = counted.iter().map(|(id, started)| member(*id, *started));
        let gone = gone.iter().map(|id| member(*id, 1)).map(state(MemberState::Forgotten));
        counted.chain(gone).collect::<MemberRecords>().summary()
    }

    /// The result for the first node, after checking that the second comes to the opposite one.
    fn relation(
        first: (u8, &MembershipSummary),
        second: (u8, &MembershipSummary),
    ) -> ClusterRelation {
        let id = |id| NodeId::from_bytes([id; 16]);
        let (first, second) = ((id(first.0), first.1), (id(second.0), second.1));
        let verdict = ClusterRelation::between(first, second);
        let opposite = match verdict {
            ClusterRelation::Same | ClusterRelation::Apart => verdict,
            ClusterRelation::KeepThis => ClusterRelation::KeepOther,
            ClusterRelation::KeepOther => ClusterRelation::KeepThis,
        };
        assert_eq!(ClusterRelation::between(second, first), opposite);
        verdict
    }

    #[test]
    fn a_forgotten_node_starts_over_however_many_members_it_knows() {
        let (many, few) = (summary(&[(1, 1), (2, 2), (3, 3)], &[]), summary(&[(3, 3)], &[1, 2]));
        assert_eq!(relation((1, &many), (3, &few)), ClusterRelation::KeepOther);
        let rest = summary(&[(2, 2), (3, 3)], &[1]);
        assert_eq!(relation((2, &rest), (1, &many)), ClusterRelation::KeepThis);
        assert_eq!(relation((2, &rest), (3, &many)), ClusterRelation::Same);
    }

    #[test]
    fn a_forgotten_node_starts_over_although_all_members_that_it_knew_were_replaced() {
        let (old, new) = (summary(&[(1, 1), (2, 2)], &[]), summary(&[(3, 3)], &[1, 2]));
        assert_eq!(relation((1, &old), (3, &new)), ClusterRelation::KeepOther);
    }

    #[test]
    fn two_halves_that_forgot_each_other_both_remain() {
        let (pair, one) = (summary(&[(1, 9), (2, 8)], &[3]), summary(&[(3, 1)], &[1, 2]));
        assert_eq!(relation((1, &pair), (3, &one)), ClusterRelation::Apart);
        let grown = summary(&[(3, 1), (4, 4)], &[1, 2]);
        assert_eq!(relation((1, &pair), (4, &grown)), ClusterRelation::Apart);
    }

    #[test]
    fn clusters_founded_apart_both_remain() {
        let (ours, theirs) = (summary(&[(1, 1), (4, 4)], &[]), summary(&[(2, 2)], &[]));
        assert_eq!(relation((4, &ours), (2, &theirs)), ClusterRelation::Apart);
        // It was admitted by both, and later forgotten by the one that it never joined.
        let forgot_it = summary(&[(2, 2)], &[4]);
        assert_eq!(relation((4, &ours), (2, &forgot_it)), ClusterRelation::Apart);
    }

    #[test]
    fn a_member_is_recognized_by_nodes_without_its_record() {
        let (ours, theirs) =
            (summary(&[(1, 1), (2, 2), (4, 4)], &[]), summary(&[(1, 1), (2, 2)], &[]));
        assert_eq!(relation((4, &ours), (2, &theirs)), ClusterRelation::Same);
    }
}
