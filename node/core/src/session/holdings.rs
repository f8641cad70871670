//! Whether a node may answer a client, and what the client knows afterwards.

use std::sync::Arc;

use super::{ClientSession, Session};
use crate::clock::Timestamp;
use crate::engine::{Coverage, Phase};
use crate::id::{NodeId, NodeTag};
use crate::seen::{Interval, checkpoint_tag};
use crate::version::Head;

/// The part of a session that a request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needed {
    Everything,
    /// Only [`ClientSession::rules`].
    Rules,
}

/// What a node has at one moment.
#[derive(Clone, Debug)]
pub struct Holdings {
    pub node: NodeTag,
    pub phase: Phase,
    /// What the node has accepted since its start.
    pub accepted: Option<Interval>,
    pub purge_horizon: Timestamp,
    pub coverage: Arc<Coverage>,
}

impl Holdings {
    /// Whether the node has what a request of this client needs.
    pub fn serves(&self, session: &ClientSession, needed: Needed) -> bool {
        let has_all = |writes: &Session| writes.entries().all(|(tag, time)| self.has(tag, time));
        has_all(&session.known)
            || !session.alternative.is_empty() && has_all(&session.alternative)
            || needed == Needed::Rules && has_all(&session.rules)
    }

    /// The writes that this node lacks.
    pub fn missing(&self, writes: &Session) -> Session {
        let mut missing = writes.clone();
        missing.retain(|tag, time| !self.has(tag, time));
        missing
    }

    /// Whether none of the missing or lost writes can replace this version of a value. The node can then show it at once.
    pub fn is_final_for(&self, session: &ClientSession, version: &Head) -> bool {
        let origin = NodeTag::of(version.origin.node);
        session.known.entries().all(|(tag, time)| {
            time < version.timestamp
                || (tag, time) == (origin, version.timestamp)
                || self.proves(tag, time)
        })
    }

    /// Removes from a session what it no longer needs once the node serves it. Returns the members that were given up
    /// with writes that the client knows, and that may be lost.
    pub fn admit(&self, session: &mut ClientSession) -> Vec<NodeId> {
        let ClientSession { known, alternative, .. } = session;
        let is_proven =
            |writes: &Session| writes.entries().all(|(tag, time)| self.proves(tag, time));
        if is_proven(known) {
            *alternative = Session::new();
            return Vec::new();
        }
        if !alternative.is_empty() && is_proven(alternative) {
            return Vec::new();
        }
        let is_lost = |tag, time| self.has(tag, time) && !self.proves(tag, time);
        let lost = known.entries().filter(|(tag, time)| is_lost(*tag, *time));
        let lost = lost.map(|(tag, _)| self.coverage.given_up_id(tag)).collect();
        known.retain(|tag, time| !is_lost(tag, time));
        let needs_alternative = !is_proven(known);
        alternative.retain(|tag, time| needs_alternative && !is_lost(tag, time));
        lost
    }

    /// The writes that a client was shown although this node may lack earlier ones of the same origin. They need a
    /// checkpoint.
    pub fn unproven(&self, shown: &Session) -> Session {
        // A request may read a write of this node before the writer has announced it.
        let is_being_accepted = |tag: NodeTag, time: Timestamp| {
            tag == self.node && self.accepted.is_some_and(|run| run.after < time)
        };
        let mut unproven = shown.clone();
        unproven.retain(|tag, time| {
            time > self.purge_horizon && !self.proves(tag, time) && !is_being_accepted(tag, time)
        });
        unproven
    }

    /// What a client knows from a response. `checkpoint` has the `unproven` ones among the writes that were `shown`.
    pub fn session_with(
        &self,
        shown: Session,
        unproven: &Session,
        checkpoint: Option<Timestamp>,
    ) -> ClientSession {
        let mut session = ClientSession::from(shown);
        // The rest of the log may have arrived meanwhile.
        let unproven = self.unproven(unproven);
        if let Some(checkpoint) = checkpoint.filter(|_| !unproven.is_empty()) {
            session.alternative = session.known.clone();
            session.alternative.retain(|tag, time| !unproven.includes(tag, time));
            session.alternative.add_entry(checkpoint_tag(self.node), checkpoint);
        }
        session
    }

    fn has(&self, tag: NodeTag, time: Timestamp) -> bool {
        self.has_own(tag, time) || self.coverage.covers(tag, time)
    }

    /// As [`Self::has`], but without writes that may be lost with a member that was given up.
    fn proves(&self, tag: NodeTag, time: Timestamp) -> bool {
        self.has_own(tag, time) || self.coverage.proves(tag, time)
    }

    fn has_own(&self, tag: NodeTag, time: Timestamp) -> bool {
        // Nobody else can have writes of the only member. After a power cut with `durability: async`, it would wait for
        // what is lost.
        let is_only_member =
            self.phase == Phase::Serving && self.coverage.others_with_data.is_empty();
        tag == self.node && (is_only_member || self.accepted.is_some_and(|run| run.contains(time)))
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::clock::UnixMillis;
    use crate::id::VersionId;
    use crate::seen::Seen;
    use crate::version::{BodyKind, Origin, Version};

    const HERE: NodeTag = NodeTag([1; 6]);
    const AWAY: NodeId = NodeId::from_bytes([2; 16]);
    const OTHER: NodeId = NodeId::from_bytes([3; 16]);
    const CHECKPOINT: Timestamp = Timestamp::from_bits(20);

    fn writes(node: NodeId, bits: u64) -> Session {
        let mut writes = Session::new();
        writes.add(node, Timestamp::from_bits(bits));
        writes
    }

    /// A node that has seen these single writes, and everything up to `complete`.
    fn holdings(writes: &[(NodeTag, u64)], complete: u64, forgotten: &[NodeId]) -> Holdings {
        let mut seen = Seen::default();
        seen.raise_complete_up_to(Timestamp::from_bits(complete));
        for (tag, bits) in writes {
            seen.add_interval(*tag, Interval::of(Timestamp::from_bits(*bits)));
        }
        let coverage =
            Coverage { seen: seen.into(), forgotten: forgotten.into(), ..Coverage::default() };
        Holdings {
            node: HERE,
            phase: Phase::Serving,
            accepted: None,
            purge_horizon: Timestamp::MIN,
            coverage: coverage.into(),
        }
    }

    /// The session of a client that was shown a write from behind a gap.
    fn with_checkpoint() -> ClientSession {
        let (here, shown) = (holdings(&[], 0, &[]), writes(AWAY, 10));
        here.session_with(shown.clone(), &here.unproven(&shown), Some(CHECKPOINT))
    }

    #[test]
    fn a_node_needs_either_the_writes_or_the_checkpoint_and_all_that_the_client_learns_later() {
        let serves = |session: &ClientSession, seen: &[(NodeTag, u64)]| {
            holdings(seen, 0, &[]).serves(session, Needed::Everything)
        };
        let (original, checkpoint) = ((NodeTag::of(AWAY), 10), (checkpoint_tag(HERE), 20));
        let mut session = with_checkpoint();
        assert!(serves(&session, &[original]) && serves(&session, &[checkpoint]));
        assert!(!serves(&session, &[]));
        session.merge(&writes(OTHER, 30).into());
        assert!(!serves(&session, &[original, checkpoint]));
        assert!(serves(&session, &[checkpoint, (NodeTag::of(OTHER), 30)]));
    }

    #[test]
    fn a_checkpoint_does_not_stand_for_what_the_client_knew_before() {
        let mut session = ClientSession::from(writes(OTHER, 5));
        session.merge(&with_checkpoint());
        let here = holdings(&[(checkpoint_tag(HERE), 20)], 0, &[]);
        assert!(!here.serves(&session, Needed::Everything));
        assert!(here.serves(&session, Needed::Rules));
    }

    #[test]
    fn a_checkpoint_is_dropped_once_the_writes_have_arrived() {
        let mut session = with_checkpoint();
        assert!(holdings(&[(checkpoint_tag(HERE), 20)], 0, &[]).admit(&mut session).is_empty());
        assert_eq!(session, with_checkpoint());
        assert!(holdings(&[(NodeTag::of(AWAY), 10)], 0, &[]).admit(&mut session).is_empty());
        assert_eq!(session, ClientSession::from(writes(AWAY, 10)));
    }

    #[test]
    fn writes_of_a_removed_member_are_reported_as_lost_once_unless_a_checkpoint_has_them() {
        let here = holdings(&[(checkpoint_tag(HERE), 20)], 40, &[AWAY]);
        assert_eq!(here.unproven(&writes(AWAY, 10)), writes(AWAY, 10));
        assert!(here.admit(&mut with_checkpoint()).is_empty());
        let mut session = ClientSession::from(writes(AWAY, 10));
        assert_eq!(here.admit(&mut session), [AWAY]);
        assert!(here.admit(&mut session).is_empty());

        let without_both = holdings(&[], 40, &[AWAY, NodeId::from_bytes([1; 16])]);
        assert_eq!(without_both.admit(&mut with_checkpoint()), [AWAY]);
    }

    #[test]
    fn lost_writes_are_reported_while_a_checkpoint_stands_for_others() {
        let here = holdings(&[(checkpoint_tag(HERE), 20)], 8, &[OTHER]);
        let mut session = with_checkpoint();
        session.merge(&writes(OTHER, 5).into());
        assert_eq!(here.admit(&mut session), [OTHER]);
        assert_eq!(session, with_checkpoint());
    }

    #[test]
    fn writes_of_an_unknown_node_are_reported_as_lost_if_a_removed_member_can_have_admitted_it() {
        let lost = |written: u64| {
            let mut here = holdings(&[], u64::MAX, &[AWAY]);
            Arc::make_mut(&mut here.coverage).forgotten_since = Some(UnixMillis(100));
            here.admit(&mut writes(OTHER, Timestamp::at(UnixMillis(written)).bits()).into())
        };
        assert_eq!(lost(101)[0].to_string(), "03030303-0303-0000-0000-000000000000");
        assert_eq!(lost(99), []);
    }

    #[test]
    fn a_version_is_final_if_no_missing_write_can_be_later() {
        let is_final = |node, bits| {
            let version = Version {
                timestamp: Timestamp::from_bits(bits),
                origin: Origin { node, first_started: UnixMillis(0) },
                uuid: VersionId::new(Uuid::nil()),
                created_at: UnixMillis(0),
                owner: None,
                expires_at: None,
                replaced: Session::new(),
                fields: None,
                lineage: None,
                body: BodyKind::Value,
            };
            holdings(&[], 0, &[]).is_final_for(&writes(AWAY, 10).into(), &version)
        };
        assert!(is_final(AWAY, 10) && is_final(OTHER, 11));
        assert!(!is_final(AWAY, 9) && !is_final(OTHER, 10));
    }
}
