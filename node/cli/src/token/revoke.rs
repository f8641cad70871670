//! `kvs token revoke`.

use clap::Args;
use kvs_client::{Client, ClientError, Descendant, RevokedTokens};
use kvs_system::config::Environment;
use kvs_system::text::escaped;
use tokio::time::timeout;

use crate::accounts::ChangeTarget;
use crate::acks::STATUS_TIMEOUT;
use crate::id_prefix::IdPrefix;
use crate::{CommandResult, Failure, format, output, question, release};

/// Revoke a token, or all tokens of a user, with all that descends from them
///
/// The tokens, invitations and enrolment files that were created with a revoked token end too, and so do the edges that
/// have joined with these. The command lists them first, and asks if it runs on a terminal. To end a person's access
/// without stopping the applications that they have set up, use `kvs user disable` or `kvs user delete`.
#[derive(Debug, Args)]
pub(super) struct Revoke {
    /// ID of the token, from `kvs token list`
    #[arg(required_unless_present = "user")]
    id: Option<IdPrefix>,

    /// Revoke all of this user's tokens, including unlisted ones. A deleted user is given by name or ID
    #[arg(long, conflicts_with = "id")]
    user: Option<String>,

    /// Only list what would be revoked
    #[arg(long)]
    dry_run: bool,

    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    target: ChangeTarget,
}

impl Revoke {
    pub(super) async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.target.client(environment).await?;
        match &self.id {
            Some(id) => self.revoke_one(&client, id).await,
            None => self.revoke_all(&client, self.user.as_deref().unwrap_or_default()).await,
        }
    }

    async fn revoke_all(&self, client: &Client, user: &str) -> CommandResult {
        let preview = self.announce(client, client.preview_revocation_of(user).await).await?;
        for id in preview.iter().flat_map(|ended| &ended.namesakes) {
            output::notice(format_args!(
                "A deleted user had this name before, and what they have created stays valid. To end that too, run \
                 `kvs token revoke --user {id}`."
            ));
        }
        if self.dry_run {
            return Ok(());
        }
        let result = client.revoke_tokens_of(user).await?;
        self.note_remainder(client, &result.issued_for).await;
        release::note_old_members(client, "this revocation").await;
        if self.target.remote.json {
            return output::json(&result);
        }
        let listed = format::counted(result.revoked.len(), "listed token");
        output::report(format_args!("Revoked {listed} of {user}, and any that are not listed."))
    }

    async fn revoke_one(&self, client: &Client, id: &IdPrefix) -> CommandResult {
        let listed = client.tokens(None).await;
        let (id, is_unlisted) = match id.uuid() {
            Some(id) => (id, listed.is_ok_and(|tokens| tokens.iter().all(|token| token.id != id))),
            None => (id.find(listed?.iter().map(|token| token.id)).map_err(Failure::new)?, false),
        };
        let preview = self.announce(client, client.preview_revocation(id).await).await?;
        if self.dry_run {
            return Ok(());
        }
        client.revoke_token(id).await?;
        let issued_for = preview.as_ref().map(|ended| ended.issued_for.as_slice());
        self.note_remainder(client, issued_for.unwrap_or_default()).await;
        // A mistyped id is revoked like any other.
        if is_unlisted && preview.is_none_or(|ended| ended.descendants.is_empty()) {
            output::notice(format_args!(
                "{id} is revoked, but this node had no record of such a token. Check the id."
            ));
        }
        Ok(())
    }

    /// Lists the descendants, and asks whether to end them. A script is not asked, since it may be stopping a thief.
    async fn announce(
        &self,
        client: &Client,
        preview: Result<RevokedTokens, ClientError>,
    ) -> Result<Option<RevokedTokens>, Failure> {
        let preview = match preview {
            Err(error) if error.status() == Some(400) && !self.dry_run => {
                output::notice(
                    "This node runs a release before 0.6, which leaves valid what a revoked token has created. \
                     Repeat this command once it is upgraded.",
                );
                return Ok(None);
            }
            answer => answer?,
        };
        let count = format::counted(preview.descendants.len(), "further credential");
        let mut lines = preview.descendants.iter().map(describe);
        if self.dry_run && self.target.remote.json {
            output::json(&preview)?;
        } else if self.dry_run {
            lines.try_for_each(output::line)?;
            let tokens = format::counted(preview.revoked.len(), "token");
            output::notice(format_args!(
                "this would revoke {tokens} and {count}; nothing was changed"
            ));
        } else if !preview.descendants.is_empty() {
            lines.for_each(|line| output::notice(format_args!("This also ends the {line}")));
            let text = format!("End {count}? Whatever uses them loses its access.");
            if !self.yes && question::ask(client, &text).await == Some(false) {
                return Err(Failure::new("nothing was changed"));
            }
        }
        Ok(Some(preview))
    }

    /// Says which tokens may still work, and where.
    async fn note_remainder(&self, client: &Client, issued_for: &[String]) {
        self.target.acks.note_other_sites(client).await;
        if !issued_for.is_empty() {
            output::notice(format_args!(
                "These users have tokens that stay valid, although a revoked token may have created them before the \
                 upgrade to 0.6: {}. If it was stolen, run `kvs token revoke --user` for each of them.",
                format::names(issued_for)
            ));
        }
        let Ok(Ok(status)) = timeout(STATUS_TIMEOUT, client.cluster()).await else { return };
        let absent = status.peers.iter().filter(|peer| peer.is_joined() && !peer.reachable);
        let absent: Vec<_> = absent.map(|peer| status.called(peer.id)).collect();
        if !absent.is_empty() {
            output::notice(format_args!(
                "These members cannot be reached, and accept the revoked tokens until they are back: {}. Tokens that \
                 are created with them meanwhile end then too.",
                format::names(&absent)
            ));
        }
    }
}

fn describe(Descendant { kind, user, id }: &Descendant) -> String {
    let (kind, user) = (kind.as_str(), escaped(user));
    match kind {
        "token" => format!("token {id} of {user}"),
        "invitation" => format!("invitation of {user}"),
        _ => format!("{kind} {user}"),
    }
}
