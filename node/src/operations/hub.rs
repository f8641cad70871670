//! The side of mirroring at the hub: which edges can be invited, and what their requests do.

mod access;
pub(crate) mod mirror;
pub(crate) mod report;

use kvs_core::Format;
use kvs_core::account::Name;
use kvs_edge::invitation::Grant;
use kvs_edge::overlap;

pub(crate) use self::access::InvitedCaller;
use super::{Context, Error};
use crate::database::edges::EdgeRecord;

/// Checks that the grant is valid, and that no other store owns keys that the edge is to push.
pub(crate) fn check_invitation(context: &Context, name: &Name, grant: &Grant) -> Result<(), Error> {
    grant.check().map_err(|error| Error::Content(error.to_string()))?;
    if context.database().writer().format() < Format::Four {
        return Err(Error::NeedsUpgrade("edges"));
    }
    let is_wanted = |prefix: &str| grant.push.iter().any(|pushed| overlap(pushed, prefix));
    let taken = |by: String| Error::Content(format!("each key has one owner, and {by}"));
    context.node.check_not_pulled(is_wanted).map_err(|owner| taken(owner.to_string()))?;
    let database = context.database();
    let Some(known) = database.edges().read() else { return Ok(()) };
    let directory = database.authenticator().directory();
    for (prefix, users) in known.pushers.iter().filter(|(prefix, _)| is_wanted(prefix)) {
        let mut users = users.iter().filter_map(|user| directory.user_by_id(*user, database.now()));
        if let Some(other) = users.find(|user| user.name != *name) {
            return Err(taken(format!("the edge {} pushes {prefix}", other.name)));
        }
    }
    Ok(())
}

pub(crate) async fn save(context: &Context, record: &EdgeRecord) -> Result<(), Error> {
    let results =
        context.database().write_for(context.caller.subject(), vec![record.to_write()?]).await?;
    Ok(results.into_iter().try_for_each(|result| result.map(drop))?)
}
