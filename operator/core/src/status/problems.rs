//! The problems of nodes in the status.

use crate::crd::{KvsClusterStatus, MemberState, MemberStatus};
use crate::observed::{Effect, ObservedState, Ordinal};

/// Replication is interrupted for a moment by every restart, so that counts only for a node that is behind.
pub(super) fn of_member(
    observed: &ObservedState,
    ordinal: Ordinal,
    state: MemberState,
) -> Option<&String> {
    let of_node = |effect| observed.node_problem(ordinal, effect);
    let not_replicating = of_node(Effect::NotReplicating).filter(|_| state != MemberState::InSync);
    observed
        .why_not_ready(ordinal)
        .or(of_node(Effect::RefusesWrites))
        .or(of_node(Effect::Other))
        .or(not_replicating)
}

/// Describes the first node with a problem that a person has to solve.
pub(super) fn degrading(observed: &ObservedState, members: &[MemberStatus]) -> Option<String> {
    members.iter().find_map(|member| {
        let ordinal = Ordinal::try_from(member.ordinal).ok()?;
        let degrades = observed.node_problems.get(&ordinal)?.degrades;
        member.problem.as_ref().filter(|_| degrades).map(|why| format!("node {ordinal}: {why}"))
    })
}

/// Keeps the previous text of each problem in which only measurements have changed, such as the offset of a clock.
/// Each new status triggers a reconciliation, which would measure again without end.
pub fn keep_measurements(observed: &mut ObservedState, before: &KvsClusterStatus) {
    for member in &before.members {
        let ordinal = Ordinal::try_from(member.ordinal).unwrap_or_default();
        if let (Some(now), Some(was)) = (observed.node_problems.get_mut(&ordinal), &member.problem)
            && words(&now.text).eq(words(was))
        {
            now.text.clone_from(was);
        }
    }
}

/// The words of a text without measurements. Addresses and ids may begin with a digit as well.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_measurement = |word: &str| {
        let word = word.trim_matches(|c: char| c.is_ascii_punctuation());
        word.starts_with(|c: char| c.is_ascii_digit())
            && !word.contains([':', '-'])
            && word.matches('.').count() <= 1
    };
    text.split(' ').filter(move |word| !is_measurement(word))
}
