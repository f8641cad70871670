//! The answers of the simulated hub. Reports and receipts are keys of its store, so they lag and are restored with it.

use kvs_edge::message::{
    Assignment, Changes, Contact, Known, Outcome, Push, Report, Request, Response, Welcome,
};
use kvs_edge::mirror::Fault;
use kvs_edge::receipt::Receipt;
use kvs_edge::{is_within, stamp};
use kvs_types::{NodeId, UnixMillis, UserId};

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
            Request::Changes { prefixes, after, stamp: known, .. } => Response::Changes(Changes {
                is_reassigned: !self.is_hub_old
                    && known.is_some_and(|known| known != stamp(&self.edges[edge].grant())),
                ..self.changes(at, prefixes, after.as_deref())?
            }),
            Request::Compare { .. } if self.is_busy => return Err(Fault::Busy),
            Request::Compare { range, digest } => {
                self.check(&range.prefix)?;
                Response::Compare(node.scan(range, 2 * self.page).differences(digest))
            }
            Request::Read(keys) => {
                self.check(&keys[0])?;
                Response::Read(keys.iter().take(self.page).map(|key| node.entry(key)).collect())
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
            assignment: None,
            receipt: None,
            lacks_profile: false,
        };
        let Some(Known(known, _, number)) = report.known.filter(|_| !self.is_hub_old) else {
            return welcome;
        };
        let ([report_key, receipt_key], grant) = (self.record_keys(edge), self.edges[edge].grant());
        self.hub.save(at, &report_key, &time, time.0);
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
            let time = self.tick();
            let is_written = self.hub.write(at, &entry.key, entry.content.clone(), time);
            if is_written { Outcome::Written } else { Outcome::Unchanged }
        });
        let outcomes = outcomes.collect();
        Ok(match push.ticket {
            Some(_) => Response::Received(outcomes, UnixMillis(self.now)),
            None => Response::Write(outcomes),
        })
    }

    fn changes(
        &self,
        at: usize,
        prefixes: &[String],
        after: Option<&str>,
    ) -> Result<Changes, Fault> {
        let (keys, cursor) = self.hub.changes(at, after).ok_or(Fault::Reset)?;
        let mut changes = Changes { cursor, ..Changes::default() };
        for prefix in prefixes {
            if let Err(fault) = self.check(prefix) {
                changes.refused.push((prefix.clone(), fault.to_string()));
                continue;
            }
            for key in keys.iter().filter(|key| is_within(key, prefix)) {
                let entry = self.hub.nodes[at].entry(key);
                if is_within(prefix, "shops") || is_within(prefix, "logs") {
                    changes.echoes.push((key.clone(), entry.hash()));
                } else if changes.entries.len() < self.page {
                    changes.entries.push(entry);
                } else {
                    changes.keys.push(entry.key);
                }
            }
        }
        Ok(changes)
    }
}
