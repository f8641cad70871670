//! Finds out whether a hub accepts an invitation, before a node changes anything to become its edge.
//!
//! The node runs this itself, since `kvs edge join` may have another proxy, user or view of the files.

use kvs_edge::invitation::Invitation;
use kvs_edge::message::{Follow, Request, Response};
use kvs_edge::mirror::Fault;
use serde::{Deserialize, Serialize};

use super::{HubConnection, with_named_files};
use crate::database::edges::OwnMirror;

/// The body of `POST /api/edge/check`.
#[derive(Serialize, Deserialize)]
#[expect(missing_debug_implementations, reason = "it has the token of the invitation")]
pub struct HubCheck {
    /// The text of the file.
    pub invitation: String,
    /// Whether the hub may have enrolled the store under this name, with the secrets that it will have as an edge.
    pub is_known: bool,
}

impl HubCheck {
    pub async fn run(&self) -> Result<(), String> {
        let invitation = Invitation::parse(&self.invitation).map_err(|error| error.to_string())?;
        let loading = kvs_system::task::spawn_blocking(move || with_named_files(invitation));
        let invitation = loading.await.map_err(|error| error.to_string())??;
        Box::pin(ask_hub(&invitation, self.is_known)).await.map_err(|fault| fault.to_string())
    }
}

async fn ask_hub(invitation: &Invitation, is_known: bool) -> Result<(), Fault> {
    let mut hub = HubConnection::new(invitation, &OwnMirror::default())?;
    hub.check_encryption().await?;
    if invitation.enrolment.is_some() {
        // Only the mirror can prove that the name is its own.
        return if is_known { Ok(()) } else { hub.check_enrolment().await };
    }
    let request = Request::Changes(Follow {
        prefixes: invitation.grant.prefixes().cloned().collect(),
        stamp: Some(0),
        ..Follow::default()
    });
    match hub.call_any(request).await? {
        // A hub that assigns prefixes replaces those of an older invitation.
        Response::Changes(changes) if changes.is_reassigned => Ok(()),
        Response::Changes(mut changes) => {
            changes.refused.pop().map_or(Ok(()), |(_, reason)| Err(Fault::Refused(reason)))
        }
        _ => Err(Fault::Refused("the address of the invitation is not that of a hub".to_owned())),
    }
}
