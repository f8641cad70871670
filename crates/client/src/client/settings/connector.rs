//! Turns the settings of a client into its endpoints, and again whenever a file has changed.

use reqwest::Url;

use super::{Recipients, Secret, Setting, Settings, SettingsError, parse_urls, variable};
use crate::client::servers::FIRST_PATIENCE;
use crate::client::{Client, http_builder, invalid_base};
use crate::transport::{Identity, Proxies, Tls, Transport, Trust};
use crate::{ClientError, Endpoint};

#[derive(Debug)]
pub(in crate::client) struct Connector {
    servers: Setting<Vec<Url>>,
    /// The servers as the program has written them, unless they are those of the Secret.
    named: Vec<String>,
    token: Setting<String>,
    /// It has a value only if the servers are named apart from the Secret.
    recipients: Setting<Recipients>,
    /// Whether the token is that of the Secret.
    limits_token: bool,
    /// A server that is named apart from the Secret may have a public certificate.
    trusts_system: bool,
    authorities: Setting<Trust>,
    identity: Setting<Identity>,
    /// `None` after a change that needs new connections. Requests and streams that are under way keep theirs.
    http: Option<Transport>,
}

impl Connector {
    pub(super) fn open(settings: Settings) -> Result<Self, SettingsError> {
        let Settings { servers, mut token, mut token_file, ca, cert, .. } = settings;
        let secret = Secret::from_env();
        let ca = ca.or_else(|| variable("KVS_CA"));
        let cert = cert.or_else(|| variable("KVS_CERT"));
        if token.is_none() && token_file.is_none() {
            (token, token_file) = (variable("KVS_TOKEN"), variable("KVS_TOKEN_FILE"));
        }
        let list =
            if servers.is_empty() { variable("KVS_SERVER") } else { Some(servers.join(",")) };
        let has_credentials = token.is_some() || token_file.is_some() || cert.is_some();
        let token_secret = (!has_credentials).then_some(&secret);
        Ok(Self {
            recipients: Setting::recipients(list.is_some().then_some(&secret))?,
            named: list
                .iter()
                .flat_map(|list| list.split(','))
                .map(|it| it.trim().into())
                .collect(),
            limits_token: !has_credentials,
            trusts_system: list.is_some() && ca.is_none(),
            token: match token {
                Some(text) => Setting::token(None, None)?.fixed(text.trim().to_owned()),
                None => Setting::token(token_file.as_deref(), token_secret)?,
            },
            servers: match list {
                Some(list) => Setting::servers(None)?.fixed(parse_urls(&list)?),
                None => Setting::servers(Some(&secret))?,
            },
            authorities: Setting::authorities(ca.as_deref(), Some(&secret))?,
            identity: Setting::identity(cert.as_deref())?,
            http: None,
        })
    }

    /// Reads all files again, and returns the endpoints if one has changed.
    pub(in crate::client) fn reload(&mut self) -> Option<Vec<Endpoint>> {
        let warn = |text: String| log::warn!("{text}");
        // The address comes first: if the Secret changes in between, a new address still gets its authority and token.
        let changes = [
            self.servers.reload(warn),
            self.recipients.reload(warn),
            self.authorities.reload(warn),
            self.identity.reload(warn),
        ];
        let is_new_token = self.token.reload(warn);
        if changes.contains(&true) {
            self.http = None;
        } else if !is_new_token {
            return None;
        }
        self.endpoints().inspect_err(|error| warn(format!("using the last settings: {error}"))).ok()
    }

    /// At least one.
    pub(super) fn endpoints(&mut self) -> Result<Vec<Endpoint>, ClientError> {
        let urls = self.servers.value().cloned().map_or_else(|| parse_urls("127.0.0.1"), Ok)?;
        let http = self.http.clone().map_or_else(|| self.new_http(&urls), Ok)?;
        self.http = Some(http.clone());
        let token = self.token.value().map(String::as_str);
        let own = self.recipients.value();
        let endpoint = |(at, url): (usize, &Url)| {
            let url =
                own.and_then(|own| own.resolve(self.named.get(at)?)).unwrap_or_else(|| url.clone());
            let is_other = self.limits_token && own.is_some_and(|own| !own.include(url.as_str()));
            let (token, advice) = match token {
                Some(_) if is_other => (None, Some(Recipients::ADVICE)),
                _ => (token, self.token.advice()),
            };
            let client = Client::with_transport(url.as_str(), token, http.clone())?;
            Ok(Endpoint::of(client.with_token_advice(advice)))
        };
        urls.iter().enumerate().map(endpoint).collect()
    }

    fn new_http(&self, urls: &[Url]) -> Result<Transport, ClientError> {
        let trust = self.authorities.value().cloned().unwrap_or_default();
        let trust = if self.trusts_system { trust.with_system() } else { trust };
        // With HTTP/2, a retry would share the connection to the frozen node behind a load balancer.
        let tls = Tls::new(trust, self.identity.value().cloned()).http1_only();
        let builder = http_builder().http1_only().connect_timeout(FIRST_PATIENCE);
        Transport::new(builder, &tls, Proxies::from_env())
            .map_err(|error| invalid_base(urls[0].as_str(), error.to_string()))
    }
}
