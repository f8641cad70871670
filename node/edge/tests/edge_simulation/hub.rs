//! The answers of the simulated hub. Reports and receipts are keys of its store, so they lag and are restored with it.

use kvs_edge::delivery::Announcement;
use kvs_edge::message::{
    Assignment, Changes, Contact, Entry, Follow, Known, Outcome, Push, Report, Request, Response,
    Settlement, Welcome,
};
use kvs_edge::mirror::Fault;
use kvs_edge::receipt::Receipt;
use kvs_edge::{is_within, stamp};
use kvs_types::{NodeId, UnixMillis, UserId};

use crate::ledger::CURRENT;
use crate::store::Seen;
use crate::world::World;

pub(crate) fn node_id(number: u64) -> NodeId {
    format!("{number:032x}").parse().unwrap()
}

impl World {
    /// The node `at` answers an edge.
    pub(crate) fn answer(
        &mut self,
        at: usize,
        edge: usize,
        request: &Request,
    ) -> Result<Response, Fault> {
        let node = &self.hub.nodes[at];
        Ok(match request {
            Request::Report(report) => Response::Report(self.welcome(at, edge, report).into()),
            Request::Changes(follow) => Response::Changes(self.follow(at, edge, follow)?),
            Request::Compare { .. } if self.is_busy => return Err(Fault::Busy),
            Request::Compare { range, digest } => {
                self.check(&range.prefix)?;
                Response::Compare(node.scan(range, 2 * self.page).differences(digest))
            }
            Request::Read(keys) => {
                self.check(&keys[0])?;
                self.reads += 1;
                let restored_at = self.hub.restored_at;
                let entry = |key: &String| Entry {
                    is_restored: node.versions.get(key).is_some_and(|it| it.time < restored_at),
                    ..node.entry(key)
                };
                Response::Read(keys.iter().take(self.page).map(entry).collect())
            }
            Request::Write(push) => self.write(at, edge, push)?,
        })
    }

    fn check(&self, key: &str) -> Result<(), Fault> {
        let is_forbidden = self.forbidden.is_some_and(|prefix| is_within(key, prefix));
        if is_forbidden { Err(Fault::Refused("a scope is missing".to_owned())) } else { Ok(()) }
    }

    /// A clone has the same as its original.
    fn record_keys(&self, edge: usize) -> [String; 2] {
        ["report", "receipt"].map(|kind| format!("_{kind}/{}", self.edges[edge].pushed))
    }

    fn welcome(&mut self, at: usize, edge: usize, report: &Report) -> Welcome {
        let (node, time) = (node_id(self.hub.restored_at), UnixMillis(self.tick()));
        let mut welcome = Welcome {
            contact: Contact { user: UserId::new(node_id(0).uuid()), node, joined: time },
            is_replaced: false,
            time,
            max_value: 100,
            is_restored: report.contact.is_some_and(|last| last.node != node),
            replaces: None,
            token: None,
            received: None,
            previous: None,
            assignment: None,
            receipt: None,
            lacks_profile: false,
            lacks_confirmation: false,
        };
        let Known(known, profile, number) = report.known.unwrap();
        let kept = self.profiles.remove(&edge);
        if report.profile.is_some() || kept == Some(profile) {
            self.profiles.insert(edge, profile);
        } else {
            self.missed_profiles += 1;
            welcome.lacks_profile = true;
        }
        let ([report_key, receipt_key], grant) = (self.record_keys(edge), self.edges[edge].grant());
        if !self.drops_reports {
            self.hub.save(at, &report_key, &time, time.0);
        }
        let node = &self.hub.nodes[at];
        let filled =
            grant.push.iter().filter(|prefix| !node.values(prefix).is_empty()).cloned().collect();
        let assignment =
            Assignment { stamp: stamp(&grant), visibility: 1, grant, filled, route: None };
        welcome.received = Some(time);
        welcome.receipt =
            Some(node.load::<Receipt>(&receipt_key)).filter(|last| last.number() != number);
        welcome.assignment = Some(assignment).filter(|assignment| assignment.stamp != known);
        welcome
    }

    fn write(&mut self, at: usize, edge: usize, push: &Push) -> Result<Response, Fault> {
        self.check(&push.entries[0].key)?;
        if let Some(ticket) = &push.ticket {
            let ([report_key, receipt_key], time) = (self.record_keys(edge), self.tick());
            let node = &self.hub.nodes[at];
            let Some(receipt) =
                node.load::<Receipt>(&receipt_key).next(ticket, node.load(&report_key))
            else {
                return Ok(Response::Outdated);
            };
            self.hub.save(at, &receipt_key, &receipt, time);
        }
        let outcomes = push.entries.iter().map(|entry| {
            let (time, current) = (self.tick(), self.hub.nodes[at].entry(&entry.key));
            let guard = push.ticket.as_ref().filter(|_| self.hub.nodes.len() > 1);
            if guard.is_some_and(|ticket| ticket.guards(&current, entry)) {
                return Outcome::Guarded;
            }
            let is_written = self.hub.write(at, &entry.key, entry.content.clone(), time);
            if is_written { Outcome::Written } else { Outcome::Unchanged }
        });
        let outcomes = outcomes.collect();
        Ok(match push.ticket {
            Some(_) => Response::Received(outcomes, UnixMillis(self.now)),
            None => Response::Write(outcomes),
        })
    }

    fn follow(&mut self, at: usize, edge: usize, follow: &Follow) -> Result<Changes, Fault> {
        if let Some(confirmation) = &follow.confirmation {
            self.check_confirmation(edge, confirmation);
        }
        let mut changes = self.changes(at, &follow.prefixes, follow.after.as_deref())?;
        if self.omits_settlements {
            return Ok(changes);
        }
        let node = &self.hub.nodes[at];
        changes.lacks_awaited =
            self.lacks_hub_node || follow.awaited > Some(UnixMillis(node.complete_up_to));
        let settlement = match (changes.more, node.is_proven()) {
            (true, _) => Settlement::Behind,
            (false, true) => Settlement::Whole,
            (false, false) => Settlement::Unproven,
        };
        let announcement = Announcement::new(node.load(CURRENT));
        changes.announcement = Some(announcement)
            .filter(|new| settlement == Settlement::Whole && new.stamp != follow.told);
        changes.is_reassigned =
            follow.stamp.is_some_and(|known| known != stamp(&self.edges[edge].grant()));
        let is_idle = follow.wait && !follow.is_holding && changes.is_empty();
        Ok(Changes { settlement: (!is_idle).then_some(settlement), ..changes })
    }

    fn changes(
        &self,
        at: usize,
        prefixes: &[String],
        after: Option<&str>,
    ) -> Result<Changes, Fault> {
        let (mut keys, cursor) = self.hub.changes(at, after).ok_or(Fault::Reset)?;
        keys.retain(|key| prefixes.iter().any(|prefix| is_within(key, prefix)));
        let cut = after.and_then(|from| self.cut(at, from, &mut keys));
        let mut changes =
            Changes { more: cut.is_some(), cursor: cut.unwrap_or(cursor), ..Changes::default() };
        for prefix in prefixes {
            if let Err(fault) = self.check(prefix) {
                changes.refused.push((prefix.clone(), fault.to_string()));
                continue;
            }
            for key in keys.iter().filter(|key| is_within(key, prefix)) {
                let entry = self.hub.nodes[at].entry(key);
                if is_within(prefix, "shops") || is_within(prefix, "logs") {
                    changes.echoes.push((key.clone(), entry.hash()));
                } else {
                    changes.entries.push(entry);
                }
            }
        }
        Ok(changes)
    }

    /// Keeps the earliest page of the changed keys, and returns the cursor after it if there are more.
    fn cut(&self, at: usize, from: &str, keys: &mut Vec<String>) -> Option<String> {
        let (node, mut cursor): (_, Seen) =
            (&self.hub.nodes[at], serde_json::from_str(from).unwrap());
        // A cursor cannot pass the versions of a repair, so these come with the last page.
        let mut proven: Vec<_> =
            keys.iter().map(|key| (&node.versions[key], key.clone())).collect();
        proven.retain(|(version, _)| version.time <= node.seen[version.origin]);
        proven.sort_by_key(|(version, _)| version.time);
        proven.get(self.page)?;
        keys.clear();
        for (version, key) in proven.into_iter().take(self.page) {
            cursor[version.origin] = version.time;
            keys.push(key);
        }
        Some(format!("{cursor:?}"))
    }
}
