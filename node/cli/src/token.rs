//! `kvs token`.

mod revoke;
mod root;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use kvs_client::{Client, KeyRotation, NewToken, RotateKeys, Token, WhoAmI};
use kvs_system::config::{self, DEFAULT_FILE, Environment};
use kvs_types::name::ROOT_USER;
use reqwest::Method;

use self::revoke::Revoke;
use crate::accounts::ChangeTarget;
use crate::local_nodes::LocalNodes;
use crate::remote::Remote;
use crate::{CommandResult, Failure, format, output};

/// Create, list and revoke tokens.
///
/// A token permits an action only if both the token and its user have the scope for it. It is valid until it expires or
/// is revoked. KVS shows a token only once and does not store it. Commands read it from --token or `KVS_TOKEN`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  export KVS_TOKEN=$(kvs token create --root)        all rights, on the node's machine
  kvs token create --user alice --scope read --ttl 8h
  kvs token create --user till --ttl never           for an application
  kvs token whoami
  kvs token list --user alice
  kvs token revoke 0190b6f2-4c1e-4c7e-9d0a-0a8a3c1f2b11
  kvs token revoke --user alice                      all tokens of alice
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
    /// List valid tokens, with their effective scopes and their last use
    List(List),
    Revoke(Revoke),
    RotateKey(RotateKey),
}

/// Create a token and print it
///
/// With --root, the token is for the user root, who has all rights. This requires that you own the data of a node on
/// this machine. If root was disabled, deleted or has lost rights, the command restores that user, but none of its
/// earlier tokens.
#[derive(Debug, Args)]
struct Create {
    /// User to create the token for [default: you]
    #[arg(long)]
    user: Option<String>,

    /// Scope to grant, which is effective only while the user also has it; can be repeated [default: all of the user's
    /// scopes]
    #[arg(long = "scope", value_name = "SCOPE")]
    scopes: Vec<String>,

    /// Lifetime, such as 90m, or `never` for a token that lasts until it is revoked and whose default scopes are read,
    /// write and delete [default: the node's setting]
    #[arg(long)]
    ttl: Option<String>,

    /// Create the token for the user root; requires your own node on this machine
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
    /// List only this user's tokens
    #[arg(long)]
    user: Option<String>,

    #[command(flatten)]
    remote: Remote,
}

/// Create a new token signing key
///
/// The new key is used once all members have it, or immediately with --revoke-old. Without that option, existing tokens
/// stay valid until they expire.
#[derive(Debug, Args)]
struct RotateKey {
    /// Revoke all older keys and therefore all existing tokens; edges log in again automatically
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
            Action::RotateKey(rotate) => rotate.run(environment).await,
        }
    }
}

impl Create {
    async fn run(mut self, environment: &Environment) -> CommandResult {
        if self.root {
            self.user = Some(ROOT_USER.to_owned());
            self.select_local_node(environment)?;
        }
        let Self { user, scopes, ttl, target, root } = self;
        let scopes = (!scopes.is_empty()).then_some(scopes);
        let client = target.client(environment).await?;
        if root {
            root::restore(&client).await?;
        }
        let has_user = user.is_some();
        let is_lasting = ttl.as_deref() == Some("never");
        let created = client.create_token(&NewToken { user, scopes, ttl }).await;
        let created = created.map_err(|error| {
            let is_about_ttl = error.to_string().contains(" ttl: ");
            let hint = match error.status() {
                Some(422) if is_about_ttl => "; for a token that does not expire, use --ttl never",
                Some(403) if is_lasting => {
                    "; --ttl never requires all scopes, or the admin socket on a node's machine"
                }
                Some(422) if !has_user => "; give --user NAME, or --root",
                _ => "",
            };
            Failure::from(error).map_reason(|text| text + hint)
        })?;
        if let Some(notice) = useless(&created.about) {
            output::notice(notice);
        }
        if target.remote.json { output::json(&created) } else { output::line(&created.token) }
    }

    /// Selects the admin socket of a node unless an option names one: only it permits tokens for root.
    fn select_local_node(&mut self, environment: &Environment) -> CommandResult {
        if self.target.remote.names_node() {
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

impl RotateKey {
    async fn run(self, environment: &Environment) -> CommandResult {
        let Self { revoke_old, target } = self;
        let rotate = async |client: &Client| {
            client.call_route(Method::POST, "api/keys", &RotateKeys { revoke_old }).await
        };
        let rotated: KeyRotation = target.change(environment, rotate).await?;
        if target.remote.json {
            return output::json(&rotated);
        }
        if let Some(ended) = rotated.lasting_tokens.filter(|ended| !ended.is_empty()) {
            output::notice(format_args!(
                "This has ended {} without an expiry. Give the applications of these users new ones: {}",
                format::counted(ended.values().sum::<u64>(), "token"),
                format::names(&ended.into_keys().collect::<Vec<_>>())
            ));
        }
        let older = if revoke_old {
            "and unused invitations are refused. Edges log in again by themselves; to lock one out, revoke the \
             tokens of its user"
        } else {
            "stay valid"
        };
        output::notice(format_args!("Existing tokens {older}. The id of the new key:"));
        output::line(&rotated.kid)
    }
}

fn print_whoami(whoami: &WhoAmI) -> CommandResult {
    output::line(whoami.user.as_deref().unwrap_or("the owner of the data"))?;
    output::line(format_args!("  scopes  {}", format::names(&whoami.scopes)))?;
    output::line(format_args!("  groups  {}", format::names(&whoami.groups)))?;
    match whoami.expires {
        Some(at) => output::line(format_args!("  until   {}", format::token_expiry(at))),
        None => Ok(()),
    }
}

fn print_tokens(tokens: &[Token], remote: &Remote) -> CommandResult {
    output::list(tokens, remote.json, ["ID", "USER", "SCOPES", "EXPIRES", "LAST USED"], |token| {
        [
            format::id(token.id),
            format::or_dash(token.user.clone()),
            format::names(token.effective_scopes.as_ref().unwrap_or(&token.scopes)),
            if token.lasting { "never".to_owned() } else { format::time(token.expires) },
            token.last_used.map_or_else(|| "not recorded".to_owned(), format::time),
        ]
    })
}

/// Why a new token permits nothing. It is still created, since a script may grant its scopes next.
fn useless(token: &Token) -> Option<&'static str> {
    if token.scopes.is_empty() {
        Some(
            "This token has no scopes, so it will never permit anything. Give its user scopes first, or name \
             them with --scope.",
        )
    } else {
        token.effective_scopes.as_ref()?.is_empty().then_some(
            "This token permits nothing until its user has one of its scopes. The groups of an identity \
             provider do not count for it.",
        )
    }
}
