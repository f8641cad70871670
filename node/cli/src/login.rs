//! `kvs login` and `kvs logout`.

mod contact;
mod github;
mod provider;

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use clap::Args;
use kvs_client::transport::Tls;
use kvs_client::{Client, ErrorCode, SignInIssuer, WhoAmI, with_scheme};
use kvs_system::config::Environment;
use reqwest::Url;
use serde_json::Value;

use self::contact::Contact;
use crate::remote::saved::{self, SavedStore};
use crate::remote::{self, Remote};
use crate::{CommandResult, Failure, format, output, terminal};

/// How long to wait for a node, which may be waiting for an identity provider.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Sign in to a store, and save its address and token under a name.
///
/// Opens the store's identity provider in a browser, and asks for the code that appears there. If the store has no
/// provider, it asks for a token. If the store has a CA of its own, the command shows the CA's fingerprint, and saves the
/// CA once you confirm it. Other commands use the saved store only if you name it with --store or `KVS_STORE`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs login https://kvs.example.org --name prod
  kvs get shop/price --store prod
  kvs login prod                                   sign in again
  kvs login --list")]
#[expect(clippy::struct_excessive_bools, reason = "each is an option")]
pub struct Login {
    /// Address of the store (separate several with commas), or the name of a saved store [default: `KVS_STORE`]
    address: Option<String>,

    /// Name to save the store under [default: its `store_name`, or its host name]
    #[arg(long)]
    name: Option<String>,

    /// PEM file with the CA certificates that verify the node; a copy is saved [default: the saved copy, or `KVS_CA`
    /// for a new store]
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,

    /// Trust the store's own CA without a question, if it has this output of `kvs ca --fingerprint`
    #[arg(long, value_name = "HEX", conflicts_with_all = ["ca", "list", "github"])]
    ca_fingerprint: Option<String>,

    /// Identity provider to use, if the store has several
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,

    /// Print the identity provider's address instead of opening a browser
    #[arg(long)]
    no_browser: bool,

    /// Read a token from standard input, even if the store has an identity provider
    #[arg(long, conflicts_with = "issuer")]
    with_token: bool,

    /// List the saved stores
    #[arg(long, conflicts_with_all = ["address", "name", "ca", "issuer", "with_token", "github"])]
    list: bool,

    /// With --list, print JSON, one object per line
    #[arg(long)]
    json: bool,

    /// Sign in with the identity of a GitHub Actions job, for its later steps; no store is saved
    #[arg(long, conflicts_with_all = ["name", "issuer", "with_token"])]
    github: bool,

    /// With --github, the audience of the job's token
    #[arg(long, default_value = "kvs", requires = "github")]
    audience: String,

    /// With --github, exchange the job's token for one with this lifetime, such as 1h
    #[arg(long, requires = "github")]
    ttl: Option<String>,
}

/// Sign out of a saved store, and delete its saved address and token.
///
/// If the store created the token for `kvs login`, the token is revoked. A token that you entered yourself stays valid.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs logout prod")]
pub struct Logout {
    /// Name of the saved store [default: `KVS_STORE`]
    name: Option<String>,
}

impl Login {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        if self.github {
            return github::run(self, environment).await;
        }
        if self.list {
            let row = |store: &SavedStore| [store.name.clone(), store.url.clone()];
            return output::list(
                &SavedStore::all(environment),
                self.json,
                ["NAME", "ADDRESS"],
                row,
            );
        }
        let (url, known) = self.look_up(environment)?;
        // The variable may be meant for another store.
        let usual_ca = known.as_ref().map_or(environment.ca.as_deref(), SavedStore::ca_file);
        let ca = self.ca.as_deref().or(usual_ca).map(|file| {
            let unread = |error| Failure::new(format!("cannot read {}: {error}", file.display()));
            std::fs::read_to_string(file).map(|text| text.replace('\u{feff}', "")).map_err(unread)
        });
        let mut contact = Contact { urls: url, ca: ca.transpose()? };
        if let Some(fingerprint) = &self.ca_fingerprint {
            contact.pin(fingerprint).await?;
        }
        let (node, issuers) = contact.open().await?;
        let tls = contact.tls()?;
        crate::release::check(&node).await?;
        let name = match self.name.clone().or(known.map(|store| store.name)) {
            Some(name) => name,
            None => default_name(&node).await?,
        };
        let store = SavedStore::new(&name, contact.urls, environment)?;
        store.check_address()?;
        let token = self.token(&node, issuers, &store).await?;
        let caller = remote::connect(node.base_url().as_str(), token.as_deref(), &tls, TIMEOUT)?;
        let who = match caller.whoami().await {
            // The node has no authentication.
            Err(error) if error.code() == Some(ErrorCode::SwitchedOff) => None,
            Err(error) if error.status() == Some(401) => {
                return Err(Failure::new(format!("{error}; nothing was saved")));
            }
            who => Some(who?),
        };
        store.save(token.as_deref().filter(|_| who.is_some()), contact.ca.as_deref())?;
        report(&store, who)
    }

    /// The URLs for the argument, and the store that is already saved with them.
    fn look_up(&self, environment: &Environment) -> Result<(String, Option<SavedStore>), Failure> {
        let address = named(self.address.clone(), environment)?;
        let all = SavedStore::all(environment);
        if self.address.is_none() || all.iter().any(|store| store.name == address) {
            let store = SavedStore::open(&address, environment)?;
            return Ok((store.url.clone(), Some(store)));
        }
        let url = address.split(',').map(normalized).collect::<Result<Vec<_>, _>>()?.join(",");
        let has_name = |store: &SavedStore| self.name.as_ref().is_none_or(|it| *it == store.name);
        let known = all.into_iter().find(|store| store.may_move_to(&url) && has_name(store));
        Ok((url, known))
    }

    async fn token(
        &self,
        node: &Client,
        issuers: Vec<SignInIssuer>,
        store: &SavedStore,
    ) -> Result<Option<String>, Failure> {
        for url in store.urls().filter(|url| is_exposed(url)) {
            output::notice(format_args!(
                "{url} has no TLS, so others on the network can read the token"
            ));
        }
        if !self.with_token {
            if let Some(issuer) = provider::choose(issuers, self.issuer.as_deref())? {
                return provider::sign_in(node, store, issuer, !self.no_browser).await.map(Some);
            }
            output::notice("the node has no identity provider, or cannot reach it");
        }
        let token = ask(&format!("Token for {} (empty if it needs none):", store.url))?;
        Ok(Some(token).filter(|token| !token.is_empty()))
    }
}

impl Logout {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let name = named(self.name, environment)?;
        let store = SavedStore::open(&name, environment)?;
        let Some(id) = store.token()?.as_deref().and_then(login_id) else {
            store.delete()?;
            return output::line(format_args!("Removed {name}. No token was revoked."));
        };
        let revoked = revoke(&Remote::of_store(name.clone()), environment).await;
        store.delete()?;
        let with_outcome = |reason: String| {
            format!(
                "{name} is removed here, but its token may be valid until it expires, or an administrator runs \
                 `kvs token revoke {id}`: {reason}"
            )
        };
        revoked.map_err(|failure| failure.map_reason(with_outcome))?;
        output::line(format_args!("Removed {name}. Its token is no longer valid."))
    }
}

async fn revoke(remote: &Remote, environment: &Environment) -> CommandResult {
    let client = remote.fixed_client(environment).await?.with_token_advice(None);
    let has_ended = |code| matches!(code, ErrorCode::TokenExpired | ErrorCode::TokenRevoked);
    match client.sign_out().await {
        Err(error) if error.code().is_some_and(has_ended) => Ok(()),
        result => Ok(result?),
    }
}

/// The ID of a token that a node has created for a sign-in.
fn login_id(token: &str) -> Option<String> {
    let claims = BASE64.decode(token.split('.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    let is_of_login = claims["iss"] == "kvs" && claims["groups"].is_array();
    claims["jti"].as_str().filter(|_| is_of_login).map(str::to_owned)
}

/// The argument, or else `KVS_STORE`.
fn named(argument: Option<String>, environment: &Environment) -> Result<String, Failure> {
    let missing = || Failure::usage("name the store; `kvs login --list` shows the saved ones");
    argument.or_else(|| environment.store.clone()).ok_or_else(missing)
}

/// An address has one spelling, so that it can be compared.
fn normalized(address: &str) -> Result<String, Failure> {
    if address.starts_with("unix:") {
        return Err(Failure::usage("an admin socket needs no sign-in"));
    }
    let client = remote::connect(&with_scheme(address.trim()), None, &Tls::default(), TIMEOUT)?;
    Ok(client.base_url().as_str().trim_end_matches('/').to_owned())
}

async fn default_name(node: &Client) -> Result<String, Failure> {
    let host = node.base_url().host_str().map(str::to_owned);
    let mut names = node.store_name().await.ok().flatten().into_iter().chain(host);
    let name = names.find(|name| saved::is_name(name));
    name.ok_or_else(|| Failure::usage("choose a name for this store with --name"))
}

/// Whether requests leave this machine unencrypted.
pub fn is_exposed(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_own = host.parse::<IpAddr>().map_or(host == "localhost", |ip| ip.is_loopback());
    url.scheme() == "http" && !is_own
}

fn ask(question: &str) -> Result<String, Failure> {
    terminal::ask_secret(question)?
        .ok_or_else(|| Failure::new("the input has ended; nothing was saved"))
}

fn report(store: &SavedStore, who: Option<WhoAmI>) -> CommandResult {
    let SavedStore { name, url, .. } = store;
    output::report(match who {
        Some(WhoAmI { user, expires, .. }) => {
            let end = format::or_dash(expires.map(format::token_expiry));
            let end = if end == "never" { "the token is revoked" } else { &end };
            format!("Signed in to {name} ({url}) as {} until {end}.", format::or_dash(user))
        }
        None => format!("Saved {name} ({url}), which needs no token."),
    })?;
    output::line(format_args!(
        "To use it, add --store {name} to a command, or set KVS_STORE={name}."
    ))
}
