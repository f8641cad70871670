//! Keeps the addresses of an edge current, if they are those of the hub's members.
//!
//! The hub assigns them like any other route. It stores none of them, so that no
//! node of the hub overwrites what an administrator has decided at another.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::NodeId;

use crate::database::edges::terms::{Terms, authority_id};
use crate::node::Node;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The addresses that are assigned to an edge must fit into its profile.
const MAX_ADDRESSES: usize = 32;

/// Where clients reach the members of this site.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberAddresses {
    /// The sorted addresses of the members that can be reached and have data.
    reachable: Vec<SocketAddr>,
    has_others: bool,
    /// The members of other sites, whose edges follow the members of their own site.
    remote: Vec<NodeId>,
}

impl MemberAddresses {
    /// The addresses for an edge that has the `present` ones. `None` unless it follows the members: a name, an address that
    /// belongs to none of them, and all that an administrator has chosen stay as they are.
    pub fn for_edge(&self, terms: &Terms, present: &[String]) -> Option<Vec<String>> {
        if !terms.route.hub.is_empty() {
            return None;
        }
        let has_ca = terms.route.authority.as_ref().is_some_and(|id| *id != authority_id(""));
        let present = &if has_ca { with_tls(present) } else { present.to_vec() };
        let parsed: Vec<_> = present.iter().map(|url| parse(url)).collect::<Option<_>>()?;
        let (scheme, _) = parsed.iter().find(|(_, at)| self.reachable.contains(at))?;
        let url = |member: &SocketAddr| match parsed.iter().position(|(_, at)| at == member) {
            Some(known) => present[known].clone(),
            None => format!("{scheme}://{member}"),
        };
        let mut wanted: Vec<String> = self.reachable.iter().map(url).collect();
        if self.has_others {
            // Any of them may be that of a member that is down.
            let others = present.iter().filter(|url| !wanted.contains(url));
            wanted.extend(others.cloned().collect::<Vec<_>>());
        }
        wanted.truncate(MAX_ADDRESSES);
        // Another order would start a new mirror.
        let is_same =
            wanted.len() == present.len() && wanted.iter().all(|url| present.contains(url));
        Some(if is_same { present.clone() } else { wanted })
    }

    /// The addresses whose change an edge must ask about. `present` is empty if they are unknown. Unless they show what the
    /// edge is to have, it reports after each change of the members, so that the hub need not guess.
    pub fn watched_by(&self, terms: &Terms, present: &[String]) -> Option<Vec<String>> {
        let all = || self.reachable.iter().map(ToString::to_string).collect();
        self.for_edge(terms, present).or_else(|| self.may_lead(terms, present).then(all))
    }

    /// Whether an edge lacks the address of a member. One that has none of them may use a proxy, or another site, so that
    /// counts only if its last report is from before this node's start. `earlier_contact` is then the node that answered.
    pub(super) fn are_missed_by(
        &self,
        terms: &Terms,
        present: &[String],
        earlier_contact: Option<NodeId>,
    ) -> bool {
        let is_left_behind = earlier_contact.is_some_and(|node| !self.remote.contains(&node))
            && !present.is_empty()
            && self.may_lead(terms, present);
        self.for_edge(terms, present)
            .map_or(is_left_behind, |wanted| wanted.iter().any(|at| !present.contains(at)))
    }

    /// Whether the `present` addresses of an edge can be those that the members once had.
    fn may_lead(&self, terms: &Terms, present: &[String]) -> bool {
        terms.route.hub.is_empty()
            && !self.reachable.is_empty()
            && present.iter().all(|url| parse(url).is_some())
    }
}

/// An edge that is given a CA is meant to use it. Like any new route, it tries these addresses before it keeps them.
fn with_tls(urls: &[String]) -> Vec<String> {
    let secure = |url: &String| match parse(url) {
        Some(("http", at)) if !at.ip().is_loopback() => format!("https://{at}"),
        _ => url.clone(),
    };
    urls.iter().map(secure).collect()
}

fn parse(url: &str) -> Option<(&str, SocketAddr)> {
    let (scheme, address) = url.split_once("://")?;
    Some((scheme, address.trim_end_matches('/').parse().ok()?))
}

impl Node {
    /// None for a standalone node.
    pub fn member_addresses(&self) -> MemberAddresses {
        let Some(cluster) = self.cluster() else { return MemberAddresses::default() };
        let (view, coverage) =
            (cluster.failure_detector.view(), cluster.engine.latest().coverage.clone());
        let others = view.reachable().map(|known| &known.info);
        let others = others.filter(|info| coverage.site_members.contains(&info.node));
        let mut reachable: Vec<SocketAddr> = others.map(|info| info.client).collect();
        let has_others = reachable.len() < coverage.site_members.len();
        // As in the list of members, from which an invitation has its addresses.
        let (mut own, bound) = (view.me.client, self.database.settings().bind_address);
        if !bound.is_unspecified() {
            own.set_ip(bound);
        }
        reachable.push(own);
        reachable.sort_unstable();
        reachable.dedup();
        let remote = coverage.others_with_data.iter().copied();
        let remote = remote.filter(|node| !coverage.site_members.contains(node)).collect();
        MemberAddresses { reachable, has_others, remote }
    }
}

/// Wakes the edges that wait for changes whenever the addresses change.
pub(in crate::node) async fn announce(node: Arc<Node>) {
    let (mut ticks, mut last) = (kvs_system::time::ticks(CHECK_INTERVAL), None);
    loop {
        ticks.tick().await;
        let edges = node.database.edges();
        let is_hub = edges.read().is_some_and(|known| !known.terms.is_empty());
        let present = is_hub.then(|| node.member_addresses());
        if present != last {
            edges.note_new_assignments();
            last = present;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL: u8 = 1;
    const REMOTE: u8 = 2;

    /// Each digit stands for an address, and other words are names.
    fn urls(words: &str) -> Vec<String> {
        let url = |word: &str| match word.parse::<u8>() {
            Ok(host) => format!("https://10.0.0.{host}:8080"),
            Err(_name) => format!("https://{word}:8080"),
        };
        words.split_whitespace().map(url).collect()
    }

    fn members(words: &str, has_others: bool) -> MemberAddresses {
        let reachable = urls(words).iter().map(|url| parse(url).unwrap().1).collect();
        MemberAddresses { reachable, has_others, remote: vec![node(REMOTE)] }
    }

    fn node(number: u8) -> NodeId {
        format!("{number:032x}").parse().unwrap()
    }

    #[test]
    fn only_the_addresses_of_members_follow_and_none_is_dropped_while_a_member_is_down() {
        for (present, reachable, has_others, wanted) in [
            ("1", "1 2", false, Some("1 2")),
            ("1 2", "2 3", false, Some("2 3")),
            ("1 2", "2 3", true, Some("2 3 1")),
            ("2 1", "1 2", false, Some("2 1")),
            ("2 1", "1", true, Some("2 1")),
            ("9", "1 2", false, None),
            ("balancer", "1 2", false, None),
            ("1 balancer", "1 2", false, None),
            ("", "1", false, None),
        ] {
            let found = members(reachable, has_others).for_edge(&Terms::default(), &urls(present));
            assert_eq!(found, wanted.map(urls), "{present} with {reachable}");
        }
    }

    #[test]
    fn an_edge_without_any_address_of_a_member_is_outdated_until_it_reports_again() {
        for (present, reachable, earlier_contact, is_outdated) in [
            ("1 2", "1 2", Some(LOCAL), false),
            ("1", "1 2", None, true),
            ("9", "1 2", Some(LOCAL), true),
            ("9", "1 2", None, false),
            ("9", "1 2", Some(REMOTE), false),
            ("balancer", "1 2", Some(LOCAL), false),
            ("", "1 2", Some(LOCAL), false),
            ("9", "", Some(LOCAL), false),
        ] {
            let (members, contact) = (members(reachable, false), earlier_contact.map(node));
            let found = members.are_missed_by(&Terms::default(), &urls(present), contact);
            assert_eq!(found, is_outdated, "{present} with {reachable}, {earlier_contact:?}");
        }
    }

    #[test]
    fn a_new_member_concerns_each_edge_that_may_follow_the_members() {
        for (present, is_concerned) in [("1", true), ("", true), ("9", true), ("balancer", false)] {
            let watched =
                |reachable| members(reachable, false).watched_by(&Terms::default(), &urls(present));
            assert_eq!(watched("1") != watched("1 2"), is_concerned, "{present}");
        }
    }

    #[test]
    fn an_edge_that_is_given_a_ca_follows_the_members_with_tls() {
        let plain: Vec<_> = urls("1 2").iter().map(|url| url.replace("https", "http")).collect();
        for (ca, wanted) in [(None, &plain), (Some(""), &plain), (Some("a CA"), &urls("1 2"))] {
            let mut terms = Terms::default();
            terms.route.authority = ca.map(authority_id);
            assert_eq!(
                members("1", true).for_edge(&terms, &plain).as_ref(),
                Some(wanted),
                "{ca:?}"
            );
        }
    }

    #[test]
    fn addresses_that_an_administrator_has_chosen_stay() {
        let mut terms = Terms::default();
        terms.route.hub = urls("1");
        let members = members("1 2", false);
        assert_eq!(members.for_edge(&terms, &urls("1")), None);
        assert_eq!(members.watched_by(&terms, &[]), None);
        assert!(!members.are_missed_by(&terms, &urls("9"), Some(node(LOCAL))));
    }
}
