//! Where a command finds what its options omit: variables, files, a saved store, and the Secret of a `KvsUser`. Each
//! connection gets the present content of the files.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};

use kvs_client::transport::{Identity, Tls, Trust};
use kvs_client::{Recipients, Secret, Setting, SettingsError};
use kvs_system::config::Environment;
use reqwest::Url;

use super::saved::{self, SavedStore};
use super::{Address, Remote, UNIX};
use crate::failure::{Failure, SAVED_STORE};
use crate::local_nodes::{self, LocalNodes};
use crate::output;

/// A setting that is opened at its first use, and again after a failure.
type Lazy<T> = Mutex<Option<Setting<T>>>;

#[derive(Debug, Default)]
pub(super) struct Sources {
    /// Decided once: a command must not change to the store of the Secret while its local node restarts.
    secret: OnceLock<Option<Secret>>,
    /// With the advice for a rejected token. Its address is read once.
    saved: OnceLock<(SavedStore, &'static str)>,
    servers: Lazy<Vec<Url>>,
    token: Lazy<String>,
    recipients: Lazy<Recipients>,
    authorities: Lazy<Trust>,
    identity: Lazy<Identity>,
}

/// Where CA certificates in PEM are.
#[derive(Debug)]
pub enum Authorities<'a> {
    File(&'a Path),
    /// The text of `KVS_SECRET_CA`.
    Variable(String),
}

impl Remote {
    /// The CA certificates for the nodes of [`Self::urls`].
    pub fn authorities<'a>(&'a self, environment: &'a Environment) -> Option<Authorities<'a>> {
        let secret = || self.secret(environment).filter(|_| self.server(environment).is_none());
        let file = self.ca_file(environment).or_else(|| secret()?.ca_file());
        file.map(Authorities::File).or_else(|| secret()?.ca_text().map(Authorities::Variable))
    }

    pub(super) fn server<'a>(&'a self, environment: &'a Environment) -> Option<&'a str> {
        self.server.as_deref().or_else(|| self.variables(environment)?.server.as_deref())
    }

    /// The name of the saved store that the command uses. `KVS_STORE` yields to every other choice of a node or of
    /// credentials.
    pub(crate) fn store_name<'a>(&'a self, environment: &'a Environment) -> Option<&'a str> {
        let Environment { server, token, token_file, cert, .. } = environment;
        let texts = [&self.server, &self.token, server, token];
        let paths = [&self.local, &self.token_file, &self.cert, token_file, cert];
        let yields =
            texts.into_iter().any(Option::is_some) || paths.into_iter().any(Option::is_some);
        if yields || self.store.is_some() {
            self.store.as_deref()
        } else {
            saved::variable(environment)
        }
    }

    /// Whether `KVS_STORE` names a saved store, but has yielded.
    pub(crate) fn overrules_store(&self, environment: &Environment) -> bool {
        let is_saved = |name: &str| SavedStore::open(name, environment).is_ok();
        self.store_name(environment).is_none() && environment.store.as_deref().is_some_and(is_saved)
    }

    pub(super) fn saved_store(
        &self,
        environment: &Environment,
    ) -> Result<Option<&SavedStore>, Failure> {
        let Some(name) = self.store_name(environment) else { return Ok(None) };
        if let Some((store, _)) = self.sources.saved.get() {
            return Ok(Some(store));
        }
        let store = SavedStore::open(name, environment)?;
        SAVED_STORE.get_or_init(|| name.to_owned());
        let advice: &'static str = format!("run `kvs login {name}` to sign in again").leak();
        Ok(Some(&self.sources.saved.get_or_init(|| (store, advice)).0))
    }

    /// The variables for nodes and credentials, which a saved store replaces.
    fn variables<'a>(&self, environment: &'a Environment) -> Option<&'a Environment> {
        self.store_name(environment).is_none().then_some(environment)
    }

    /// The addresses in the Secret, if the command uses that.
    pub(super) fn secret_addresses(
        &self,
        environment: &Environment,
    ) -> Result<Option<Vec<Address>>, Failure> {
        let urls = current(&self.sources.servers, || Setting::servers(self.secret(environment)))?;
        Ok(urls.map(|urls| urls.iter().map(address_of).collect()))
    }

    /// The addresses in a list of servers, with the scheme that the Secret has for them.
    pub(super) fn named_addresses(
        &self,
        servers: &str,
        environment: &Environment,
    ) -> Result<Vec<Address>, Failure> {
        let (own, home) = (self.recipients(environment)?, environment.home.as_deref());
        let address = |server| match own.as_ref().and_then(|own| own.resolve(server)) {
            Some(url) => Ok(address_of(&url)),
            None => Address::parse(server, home),
        };
        servers.split(',').map(str::trim).map(address).collect()
    }

    /// Whether an option or a variable names a token or a client certificate.
    pub(super) fn has_credentials(&self, environment: &Environment) -> bool {
        self.given_token(environment) != (None, None) || self.cert_file(environment).is_some()
    }

    /// Whether requests have neither a token, from any source, nor a client certificate.
    pub(crate) fn is_anonymous(&self, environment: &Environment) -> bool {
        let gets_none = |address: &Address| {
            matches!(self.token_for(address.url().unwrap_or_default(), environment), Ok((None, _)))
        };
        let has_no_token = match self.server(environment) {
            Some(_) => self.addresses(environment).is_ok_and(|all| all.iter().all(gets_none)),
            None => matches!(self.token(environment), Ok(None)),
        };
        has_no_token && self.cert_file(environment).is_none()
    }

    /// Whether the Secret has a token that none of the named servers gets.
    pub(crate) fn withholds_token(&self, environment: &Environment) -> bool {
        self.is_anonymous(environment) && matches!(self.token(environment), Ok(Some(_)))
    }

    /// The token that a server gets, and what to do if it answers with 401.
    pub(super) fn token_for(
        &self,
        server: &str,
        environment: &Environment,
    ) -> Result<(Option<String>, Option<&'static str>), Failure> {
        let token = self.token(environment)?;
        let is_of_secret = token.is_some() && !self.has_credentials(environment);
        if is_of_secret && self.recipients(environment)?.is_some_and(|own| !own.include(server)) {
            return Ok((None, Some(Recipients::ADVICE)));
        }
        Ok((token, self.token_advice()))
    }

    /// The addresses that the Secret came with, if the servers are named apart from it.
    fn recipients(&self, environment: &Environment) -> Result<Option<Recipients>, Failure> {
        let secret = self.secret(environment).filter(|_| self.server(environment).is_some());
        Ok(current(&self.sources.recipients, || Setting::recipients(secret))?)
    }

    fn token(&self, environment: &Environment) -> Result<Option<String>, Failure> {
        match self.saved_store(environment)? {
            Some(store) => store.token(),
            None => Ok(self.read_token(environment)?),
        }
    }

    /// The file of the token, if that has no text yet.
    pub(crate) fn empty_token_file(&self, environment: &Environment) -> Option<PathBuf> {
        self.read_token(environment).ok()?.filter(String::is_empty)?;
        let token = self.sources.token.lock().unwrap_or_else(PoisonError::into_inner);
        token.as_ref()?.file().or(self.given_token(environment).1).map(Path::to_owned)
    }

    /// What to do if a node rejects the last result of [`Self::token`].
    fn token_advice(&self) -> Option<&'static str> {
        if let Some((_, advice)) = self.sources.saved.get() {
            return Some(*advice);
        }
        self.sources.token.lock().unwrap_or_else(PoisonError::into_inner).as_ref()?.advice()
    }

    pub(super) fn tls(&self, environment: &Environment) -> Result<Tls, Failure> {
        let (file, secret) = (self.ca_file(environment), self.secret(environment));
        let trust = current(&self.sources.authorities, || Setting::authorities(file, secret))?;
        let trust = trust.or_else(|| self.ca_of_local_node(environment)).unwrap_or_default();
        // A server that is named apart from the Secret may have a public certificate.
        let trusts_system = file.is_none() && self.server(environment).is_some();
        let cert = self.cert_file(environment);
        let identity = current(&self.sources.identity, || Setting::identity(cert))?;
        Ok(Tls::new(if trusts_system { trust.with_system() } else { trust }, identity))
    }

    /// A node of this machine that does not listen on loopback demands TLS from its owner too.
    fn ca_of_local_node(&self, environment: &Environment) -> Option<Trust> {
        if self.server(environment).or(self.store_name(environment)).is_some() {
            return None;
        }
        let node = LocalNodes::find(environment).for_requests().ok()??;
        node.url.starts_with("https:").then(|| node.own_ca(environment))?.map(Trust::with_system)
    }

    /// The Secret, unless the command is for a node of this machine. Such a node comes first, since the commands that
    /// administer it must never reach another store.
    fn secret(&self, environment: &Environment) -> Option<&Secret> {
        let is_local = || match self.server(environment) {
            _ if self.local.is_some() => true,
            Some(servers) => servers.split(',').any(|server| server.trim().starts_with(UNIX)),
            None => local_nodes::is_in_pod() || !LocalNodes::find(environment).choices().is_empty(),
        };
        let is_saved = self.store_name(environment).is_some();
        let find = || Some(Secret::from_env()).filter(|it| !is_saved && it.exists() && !is_local());
        self.sources.secret.get_or_init(find).as_ref()
    }

    /// The Secret, unless the command was given credentials.
    fn token_secret(&self, environment: &Environment) -> Option<&Secret> {
        if self.has_credentials(environment) { None } else { self.secret(environment) }
    }

    fn read_token(&self, environment: &Environment) -> Result<Option<String>, SettingsError> {
        let (text, file) = self.given_token(environment);
        if let Some(text) = text {
            return Ok(Some(text.to_owned()));
        }
        let secret = self.token_secret(environment);
        // The node may need no token, and a command that follows keys waits for one.
        current(&self.sources.token, || Setting::token_or_empty(file, secret))
    }

    /// Options take precedence over variables, and an own node needs no token.
    fn given_token<'a>(
        &'a self,
        environment: &'a Environment,
    ) -> (Option<&'a str>, Option<&'a Path>) {
        match (self.token.as_deref(), self.token_file.as_deref()) {
            _ if self.local.is_some() || self.store.is_some() => (None, None),
            (None, None) => (environment.token.as_deref(), environment.token_file.as_deref()),
            given => given,
        }
    }

    fn ca_file<'a>(&'a self, environment: &'a Environment) -> Option<&'a Path> {
        let saved = || self.saved_store(environment).ok()??.ca_file();
        self.ca.as_deref().or_else(saved).or_else(|| self.variables(environment)?.ca.as_deref())
    }

    fn cert_file<'a>(&'a self, environment: &'a Environment) -> Option<&'a Path> {
        self.cert.as_deref().or_else(|| self.variables(environment)?.cert.as_deref())
    }
}

fn address_of(url: &Url) -> Address {
    Address::Url(url.as_str().trim_end_matches('/').to_owned())
}

/// Opens a setting, or reads its file again.
fn current<T: Clone>(
    setting: &Lazy<T>,
    open: impl FnOnce() -> Result<Setting<T>, SettingsError>,
) -> Result<Option<T>, SettingsError> {
    let mut setting = setting.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(opened) = setting.as_mut() {
        opened.reload(output::notice);
        return Ok(opened.value().cloned());
    }
    Ok(setting.insert(open()?).value().cloned())
}
