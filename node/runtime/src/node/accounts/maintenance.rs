//! Background maintenance of accounts: creates the first user of a cluster, seals signing keys for a new cluster secret,
//! records the use of tokens, and completes revocations. It changes no user or group: that could undo what a person has
//! done on another node.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use kvs_core::account::{AccountPath, AccountRecord, ROOT_USER, root_records};
use kvs_core::decide::Condition;
use kvs_core::{Command, ScopeSet};
use kvs_storage::local::backup::{must_revoke_tokens, set_must_revoke_tokens};
use kvs_storage::writer::{Applied, SubmitError, Write};
use kvs_system::draft::{self, PRIVATE, Survives};
use kvs_system::log_throttle::LogThrottle;

use super::change::put;
use super::{AccountAdmin, AccountError, CreatedToken, NewToken, last_use, revocations, revoke};
use crate::backup::image::ROOT_TOKEN_DUE;
use crate::database::ReadError;
use crate::node::Node;

/// The file in the data directory with the first token.
pub const ROOT_TOKEN: &str = "root-token";

/// The lifetime of the first token, unless the settings allow less.
const ROOT_TOKEN_TTL: Duration = Duration::from_hours(24);
/// The time between two runs, unless accounts change.
const INTERVAL: Duration = Duration::from_secs(30);
/// The time between two attempts to create the first accounts.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Maintains the accounts of a node until it stops. Without authentication, only signing keys are maintained: the
/// cluster's secret may change before authentication is enabled again.
pub async fn maintain(node: Arc<Node>) {
    prepare_accounts(&node).await;
    tokio::join!(tidy_up(&node), last_use::record_uses(&node));
}

async fn tidy_up(node: &Arc<Node>) {
    let mut ticks = kvs_system::time::ticks(INTERVAL);
    let mut changes = node.database().authenticator().changes();
    let mut invitations = node.database().edges().assignments();
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            changed = changes.changed() => if changed.is_err() { return },
            Ok(()) = invitations.changed() => {}
        }
        node.database().authenticator().purge_expired(node.database().safe_time());
        if let Err(error) = revoke::end_orphans(node).await.and(reseal_keys(node).await) {
            tracing::warn!(%error, "maintenance of accounts failed; trying again");
        }
    }
}

/// Seals signing keys that were sealed with an older secret of the cluster.
async fn reseal_keys(node: &Arc<Node>) -> Result<(), AccountError> {
    let keys = node.database().authenticator().resealed_keys(node.database().now()).into_iter();
    let writes = keys
        .map(|key| put(&AccountRecord::SigningKey(key), Condition::Always, node.database().now()));
    let writes = writes.collect::<Result<Vec<_>, _>>()?;
    if writes.is_empty() { Ok(()) } else { AccountAdmin::for_node(node).write(writes).await }
}

/// Waits until the node has caught up with its cluster. Then repeats the revocations of an earlier store, and creates the
/// first accounts if there are none. No token is accepted before.
async fn prepare_accounts(node: &Arc<Node>) {
    node.wait_until_synced().await;
    loop {
        match try_prepare_accounts(node).await {
            Ok(()) => break,
            Err(AccountError::Submit(SubmitError::Stopping)) => return,
            Err(error) => {
                static FAILURES: LogThrottle<()> = LogThrottle::new();
                if let Some(withheld) = FAILURES.admit(()) {
                    tracing::warn!(%error, withheld, "cannot prepare the accounts; trying again");
                }
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    node.database().authenticator().set_ready();
}

async fn try_prepare_accounts(node: &Arc<Node>) -> Result<(), AccountError> {
    revocations::repeat_all(node.database()).await?;
    if !node.database().settings().auth_enabled {
        return Ok(());
    }
    if write_root_records(node).await? {
        issue_root_token(node, "created the first user; this file has its token").await?;
    }
    revoke_tokens_if_due(node).await?;
    replace_root_token_if_due(node).await
}

async fn revoke_tokens_if_due(node: &Arc<Node>) -> Result<(), AccountError> {
    if !must_revoke_tokens(node.database().store()).map_err(ReadError::from)? {
        return Ok(());
    }
    AccountAdmin::for_node(node).rotate_key(true).await?;
    tracing::warn!("all tokens were revoked, as the restore has asked");
    replace_root_token(node).await?;
    Ok(set_must_revoke_tokens(node.database().store(), false).map_err(ReadError::from)?)
}

/// A copy that has become a store of its own has its users, but no valid token.
async fn replace_root_token_if_due(node: &Arc<Node>) -> Result<(), AccountError> {
    let due = node.database().settings().data_dir.join(ROOT_TOKEN_DUE);
    if !due.exists() {
        return Ok(());
    }
    replace_root_token(node).await?;
    // If the file stays, the next start only issues another token.
    let _ = fs::remove_file(due);
    Ok(())
}

async fn replace_root_token(node: &Arc<Node>) -> Result<(), AccountError> {
    match issue_root_token(node, "this file has a new token of the first user").await {
        Err(error @ (AccountError::Unknown { .. } | AccountError::Disabled(_))) => {
            tracing::info!(%error, "the first user gets no new token");
        }
        issued => issued?,
    }
    Ok(())
}

async fn issue_root_token(node: &Arc<Node>, message: &str) -> Result<(), AccountError> {
    let created = create_root_token(node).await?;
    let path = node.database().settings().data_dir.join(ROOT_TOKEN);
    match save_token(&path, &created.token) {
        Ok(()) => {
            node.database().authenticator().set_created_root_token();
            tracing::info!(path = %path.display(), "{message}");
        }
        Err(error) => tracing::error!(
            %error, path = %path.display(),
            "cannot save the first token: create another one with `kvs token create --root`"
        ),
    }
    Ok(())
}

/// Writes the first signing key and, if there was never a user, the first user. Returns whether the user was created.
async fn write_root_records(node: &Node) -> Result<bool, AccountError> {
    let accounts = node.database().authenticator();
    let cluster_keys = accounts.cluster_keys().ok_or(AccountError::NoKey)?;
    let (kid, public) = cluster_keys.first().ok_or(AccountError::NoKey)?;
    let is_new = accounts.directory().is_new();
    let mut users = Vec::new();
    let mut writes = Vec::new();
    for (record, version) in root_records(cluster_keys.cluster, kid, &public)? {
        let place = AccountPath::parse(&record.key);
        if is_new || matches!(place, Some(AccountPath::SigningKey(_))) {
            users.push(matches!(place, Some(AccountPath::User(_))));
            writes.push(Write { record, command: Command::Merge(version) });
        }
    }
    let results = node.database().write(writes).await?;
    let is_created =
        |(is_user, result): (bool, _)| is_user && matches!(result, Ok(Applied::Committed(_)));
    Ok(users.into_iter().zip(results).any(is_created))
}

/// Creates a token for the first user, with all scopes.
async fn create_root_token(node: &Arc<Node>) -> Result<CreatedToken, AccountError> {
    let longest = node.database().authenticator().lifetimes().max;
    let new = NewToken {
        user: ROOT_USER.parse().ok(),
        scopes: Some(ScopeSet::everything()),
        ttl: Some(ROOT_TOKEN_TTL.min(longest)),
    };
    AccountAdmin::for_node(node).create_token(new).await
}

/// Saves a token in a file that only its owner can read.
fn save_token(path: &Path, token: &str) -> io::Result<()> {
    draft::replace(path, format!("{token}\n").as_bytes(), PRIVATE, Survives::New)
}
