//! `kvs token`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use kvs_client::{Client, NewToken, RotateKeys, Token, WhoAmI};
use kvs_system::config::{self, DEFAULT_FILE, Environment};
use kvs_types::name::ROOT_USER;

use crate::accounts::ChangeTarget;
use crate::id_prefix::IdPrefix;
use crate::local_nodes::LocalNodes;
use crate::remote::Remote;
use crate::{CommandResult, Failure, format, output};

/// Create, list and revoke tokens.
///
/// A token permits what both its scopes and those of its user permit, until it expires. It is shown only once and not
/// stored. Client commands take it from --token or `KVS_TOKEN`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  export KVS_TOKEN=$(kvs token create --root)        all rights, on the node's machine
  kvs token create --user alice --scope read --ttl 8h
  kvs token whoami
  kvs token list --user alice
  kvs token revoke 0190b6f2-4c1e-4c7e-9d0a-0a8a3c1f2b11
  kvs token rotate-key")]
pub struct Tokens {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Create(Create),
    /// Show the user and the scopes of the current token
    Whoami(WhoAmIArguments),
    /// List tokens by their ids; the tokens themselves are not stored
    List(List),
    /// Revoke a token
    Revoke(Revoke),
    RotateKey(RotateKey),
}

/// Create a token and print it
///
/// With --root, the token is for the user root, who has all rights. This requires a node on this machine whose data
/// you own.
#[derive(Debug, Args)]
struct Create {
    /// User to create the token for [default: you]
    #[arg(long)]
    user: Option<String>,

    /// Scope of the token, which counts only while its user has it too; can be repeated [default: all scopes of the user]
    #[arg(long = "scope", value_name = "SCOPE")]
    scopes: Vec<String>,

    /// Lifetime, such as 90m [default: as the node is configured]
    #[arg(long)]
    ttl: Option<String>,

    /// Create the token for the user root, who has all rights; requires your own node on this machine
    #[arg(long, conflicts_with = "user")]
    root: bool,

    #[command(flatten)]
    target: ChangeTarget,
}

#[derive(Debug, Args)]
struct WhoAmIArguments {
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
struct List {
    /// List only tokens of this user
    #[arg(long)]
    user: Option<String>,

    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
struct Revoke {
    /// Id of the token; `kvs token list` lists them
    id: IdPrefix,

    #[command(flatten)]
    target: ChangeTarget,
}

/// Create a new key that signs tokens
///
/// The key is used once all members of the cluster have it, or at once with --revoke-old. Existing tokens stay valid
/// until they expire.
#[derive(Debug, Args)]
struct RotateKey {
    /// Revoke all older keys, and with them all existing tokens; edges since release 0.3 log in again by themselves
    #[arg(long)]
    revoke_old: bool,

    #[command(flatten)]
    target: ChangeTarget,
}

impl Tokens {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        match self.action {
            Action::Create(create) => create.run(environment).await,
            Action::Whoami(WhoAmIArguments { remote }) => {
                let whoami = remote.client(environment).await?.whoami().await?;
                if remote.json { output::json(&whoami) } else { print_whoami(&whoami) }
            }
            Action::List(List { user, remote }) => print_tokens(
                &remote.client(environment).await?.tokens(user.as_deref()).await?,
                &remote,
            ),
            Action::Revoke(revoke) => revoke.run(environment).await,
            Action::RotateKey(RotateKey { revoke_old, target }) => {
                let rotate = RotateKeys { revoke_old };
                let rotate = async |client: &Client| client.rotate_keys(rotate).await;
                let rotated = target.change(environment, rotate).await?;
                if target.remote.json {
                    return output::json(&rotated);
                }
                let older = if revoke_old {
                    "are refused. Edges log in again by themselves, but those of release 0.2 need new invitations; to lock \
                     one out, delete its user"
                } else {
                    "stay valid"
                };
                output::notice(format_args!("Existing tokens {older}. The id of the new key:"));
                output::line(&rotated.kid)
            }
        }
    }
}

impl Create {
    async fn run(mut self, environment: &Environment) -> CommandResult {
        if self.root {
            self.user = Some(ROOT_USER.to_owned());
            self.select_local_node(environment)?;
        }
        let Self { user, scopes, ttl, target, .. } = self;
        let scopes = (!scopes.is_empty()).then_some(scopes);
        let client = target.client(environment).await?;
        let has_user = user.is_some();
        let created = client.create_token(&NewToken { user, scopes, ttl }).await;
        let created = created.map_err(|error| {
            let lacks_user = error.status() == Some(422) && !has_user;
            let hint = if lacks_user { "; give --user NAME, or --root" } else { "" };
            Failure::from(error).map_reason(|text| text + hint)
        })?;
        if target.remote.json { output::json(&created) } else { output::line(&created.token) }
    }

    /// Selects the admin socket of a node unless an option names one: only it permits tokens for root.
    fn select_local_node(&mut self, environment: &Environment) -> CommandResult {
        if self.target.remote.server.is_some() || self.target.remote.local.is_some() {
            return Ok(());
        }
        if config::existing(Path::new(DEFAULT_FILE)).is_some() {
            self.target.remote.local = Some(PathBuf::from(DEFAULT_FILE));
        } else {
            self.target.remote.server =
                LocalNodes::find(environment).for_requests()?.map(|node| node.socket());
        }
        Ok(())
    }
}

impl Revoke {
    async fn run(self, environment: &Environment) -> CommandResult {
        let client = self.target.client(environment).await?;
        let listed = client.tokens(None).await;
        let (id, is_unlisted) = match self.id.uuid() {
            Some(id) => (id, listed.is_ok_and(|tokens| tokens.iter().all(|token| token.id != id))),
            None => {
                (self.id.find(listed?.iter().map(|token| token.id)).map_err(Failure::new)?, false)
            }
        };
        client.revoke_token(id).await?;
        self.target.acks.note_other_sites(&client).await;
        // A mistyped id is revoked like any other.
        if is_unlisted {
            output::notice(format_args!(
                "{id} is revoked, but this node had no record of such a token. Check the id."
            ));
        }
        Ok(())
    }
}

fn print_whoami(whoami: &WhoAmI) -> CommandResult {
    output::line(whoami.user.as_deref().unwrap_or("the owner of the data"))?;
    output::line(format_args!("  scopes  {}", format::names(&whoami.scopes)))?;
    output::line(format_args!("  groups  {}", format::names(&whoami.groups)))?;
    match whoami.expires {
        Some(at) => output::line(format_args!("  until   {}", format::utc(at))),
        None => Ok(()),
    }
}

fn print_tokens(tokens: &[Token], remote: &Remote) -> CommandResult {
    output::list(tokens, remote.json, ["ID", "USER", "SCOPES", "EXPIRES"], |token| {
        let (user, scopes) = (format::or_dash(token.user.clone()), format::names(&token.scopes));
        [format::id(token.id), user, scopes, format::time(token.expires)]
    })
}
