//! The way back for the owner of the data directory, whatever has become of the user root.

use kvs_client::{Client, ClientError, NewAccount, User, UserPatch, WhoAmI};
use kvs_types::name::ROOT_USER;

use crate::{CommandResult, output};

const ALL_SCOPES: &str = "*";

/// Makes root a user with all rights again, if the caller is the owner of the data. The tokens that root had must not gain
/// these rights, so they end. What they have created stays.
pub(super) async fn restore(client: &Client) -> CommandResult {
    // The request for the token reports why a node does not answer.
    let is_owner = |caller: WhoAmI| caller.user.is_none() && caller.scopes == [ALL_SCOPES];
    if !client.whoami().await.is_ok_and(is_owner) {
        return Ok(());
    }
    let root = match client.user(ROOT_USER).await {
        Err(error) if error.status() == Some(404) => {
            let scopes = vec![ALL_SCOPES.to_owned()];
            client.create_user(&NewAccount { name: ROOT_USER.to_owned(), scopes }).await?;
            output::notice("The user root had been deleted, and was created again.");
            return Ok(());
        }
        found => found?,
    };
    let lacks_scopes = !has_all_scopes(client, &root).await?;
    if !root.disabled && !lacks_scopes {
        return Ok(());
    }
    for token in client.tokens(Some(ROOT_USER)).await? {
        client.retire_token(token.id).await?;
    }
    let scopes = lacks_scopes.then(|| vec![ALL_SCOPES.to_owned()]);
    client.update_user(ROOT_USER, &UserPatch { scopes, disabled: Some(false) }).await?;
    output::notice(format_args!(
        "The user root {}, and has all rights again. Its earlier tokens were revoked.",
        if root.disabled { "was disabled" } else { "had lost scopes" }
    ));
    Ok(())
}

async fn has_all_scopes(client: &Client, user: &User) -> Result<bool, ClientError> {
    let groups = client.groups().await?;
    let own = groups.iter().filter(|group| user.groups.contains(&group.name));
    Ok(own.flat_map(|group| &group.scopes).chain(&user.scopes).any(|scope| scope == ALL_SCOPES))
}
