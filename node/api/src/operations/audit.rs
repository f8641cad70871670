//! Reads the audit log of any member, since a client behind a load balancer cannot choose its node.

use std::collections::BTreeMap;

use kvs_client::AuditPage;
use kvs_core::Key;
use kvs_core::members::MemberState;
use kvs_runtime::audit::page::EntryQuery;
use kvs_runtime::cluster::audit_entries::{self, NotListed};

use super::cluster::find_member;
use super::{Context, Error, NotForgotten};

/// A page of the log of the member with this ID or name, by default of this node.
pub(crate) async fn page(
    context: &Context,
    member: Option<&str>,
    wanted: EntryQuery,
) -> Result<AuditPage, Error> {
    let (database, cluster) = (context.database(), context.node.cluster());
    let (me, own_name) = (database.identity().node, database.name());
    let status = match cluster {
        Some(cluster) => Some(cluster.engine.status().await.ok_or(Error::Stopping)?),
        None => None,
    };
    // This precedes the page, which therefore has the entry if this log has it.
    let current = match wanted.key.as_deref().map(Key::client) {
        // The log must be readable although the value is damaged.
        Some(Ok(key)) => database.value(&key).await.unwrap_or_default(),
        _ => None,
    };
    // A node has a log before it is a member, and without a cluster.
    let other = member.filter(|name| *name != me.to_string() && *name != own_name);
    let mut page = match (other, cluster.zip(status.as_ref())) {
        (None, _) => audit_entries::own(database, &context.caller, wanted).await?,
        (Some(name), Some((cluster, status))) => {
            let target = find_member(status, name)?.node;
            audit_entries::of_member(database, cluster, target, wanted).await?
        }
        (Some(name), None) => return Err(NotForgotten::Unknown(name.to_owned()).into()),
    };
    page.last_change = current.map(|version| version.uuid.uuid());
    page.members = BTreeMap::from([(me.uuid(), own_name)]);
    for other in status.iter().flat_map(|it| it.members.iter()).filter(|it| it.node != me) {
        let is_present = other.state == MemberState::Joined;
        let list = if is_present { &mut page.members } else { &mut page.former_members };
        list.insert(other.node.uuid(), other.name.clone());
    }
    Ok(page)
}

impl From<NotListed> for Error {
    fn from(error: NotListed) -> Self {
        match error {
            NotListed::SwitchedOff => Self::SwitchedOff { switch: "tamper_logging_enabled" },
            NotListed::NoHead => Self::NotReady("the log has no signed head yet"),
            NotListed::Read(error) => error.into(),
            NotListed::Unanswered(reason) => Self::MemberUnreachable(reason),
        }
    }
}
