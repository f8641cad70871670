//! The side of mirroring at the hub.
//!
//! Administrators [`invite`] edges, create [`enrolment`]s, and [`update`] both. Edges [`login`], [`report`] and [`mirror`],
//! and confirm the [`delivery`] of deployments.

mod access;
pub(crate) mod delivery;
mod device;
pub(crate) mod enrolment;
pub(crate) mod invite;
pub(crate) mod login;
pub(crate) mod mirror;
pub(crate) mod report;
mod terms;
pub(crate) mod update;

use kvs_runtime::database::edges::EdgeRecord;

pub(crate) use self::access::InvitedCaller;
use super::{Context, Error};

pub(crate) async fn save(context: &Context, records: &[EdgeRecord]) -> Result<(), Error> {
    if records.is_empty() {
        return Ok(());
    }
    let writes = records.iter().map(EdgeRecord::to_write).collect::<Result<_, _>>()?;
    let results = context.database().write_for(context.caller.subject(), writes).await?;
    Ok(results.into_iter().try_for_each(|result| result.map(drop))?)
}
