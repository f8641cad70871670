//! What a node prints once it is ready or known to wait: addresses, examples and credentials.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use kvs_cli::format::shell_word;
use kvs_cli::{CommandResult, Failure};
use kvs_config::{LogFormat, Settings};
use kvs_runtime::node::Node;
use kvs_runtime::node::accounts::ROOT_TOKEN;
use kvs_system::logging::{self, json};
use serde_json::json;
use tracing::Level;
use uuid::Uuid;

/// Prints to standard output. A node whose address cannot be printed does not run.
pub(super) fn print(text: &str) -> CommandResult {
    print_to(io::stdout(), text)
}

/// Does the same for a node whose log is on standard output, and does not wait for a reader that has stalled.
pub(super) fn print_in_log(text: &str) -> CommandResult {
    logging::relay().map_or_else(|| print(text), |relay| print_to(relay.clone(), text))
}

fn print_to(mut out: impl Write, text: &str) -> CommandResult {
    out.write_all(format!("{text}\n").as_bytes()).and_then(|()| out.flush()).map_err(|error| {
        Failure::new(format!("cannot print the address of the node, so it does not run: {error}"))
    })
}

/// Reports that the configuration file did not exist.
pub(super) fn print_creation(file: &Path, format: LogFormat) -> CommandResult {
    let text = format!("Created {} with the defaults.", file.display());
    print(&match format {
        LogFormat::Text => text,
        LogFormat::Json => json::line(Level::INFO, &text, &json!({})),
    })
}

#[derive(Clone, Debug)]
pub(super) struct Greeting {
    pub(super) url: String,
    data_dir: PathBuf,
    /// The address for other nodes, and the id of the cluster.
    cluster: Option<(SocketAddr, Uuid)>,
    /// `None` if the node is ready.
    waits_for: Option<String>,
    credentials: Credentials,
    /// Whether `url` needs the store's own CA.
    needs_ca: bool,
}

/// The credentials for the HTTP requests in the examples.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Credentials {
    /// Authentication is off.
    None,
    /// The first token is in a file.
    RootToken {
        path: PathBuf,
        /// The token itself, if it was created in this run.
        new: Option<String>,
    },
    /// The user has to create a token.
    Required,
}

impl Greeting {
    pub(super) fn new(url: String, settings: &Settings, node: &Node) -> Self {
        let cluster = node.cluster();
        let cluster = cluster.map(|cluster| (cluster.failure_detector.view().me.peer, cluster.id));
        Self {
            needs_ca: url.starts_with("https:") && settings.tls.cert_file.is_none(),
            url,
            data_dir: settings.data_dir.clone(),
            cluster,
            waits_for: node.waits_for(None),
            credentials: Credentials::of(settings, node),
        }
    }

    /// `option` selects the node in client commands.
    pub(super) fn in_foreground(&self, option: &str, on_terminal: bool) -> String {
        let text = self.text(option, on_terminal);
        format!("{text}\nStop it with Ctrl-C. Run commands in another terminal.")
    }

    /// `option` selects the node in client commands.
    pub(super) fn in_background(
        &self,
        option: &str,
        name: &str,
        log: &Path,
        on_terminal: bool,
    ) -> String {
        let (text, kvs, log) = (self.text(option, on_terminal), program(), log.display());
        format!("{text}\nStop it with: {kvs} stop {name}\nLog: {log}")
    }

    /// One line for a log, so it has neither examples nor a token.
    pub(super) fn to_json(&self) -> String {
        let token_file = match &self.credentials {
            Credentials::RootToken { path, .. } => Some(path.to_string_lossy()),
            Credentials::None | Credentials::Required => None,
        };
        let fields = json!({
            "url": self.url,
            "data_dir": self.data_dir.to_string_lossy(),
            "peer_address": self.cluster.map(|(address, _)| address),
            "cluster": self.cluster.map(|(_, id)| id),
            "root_token_file": token_file,
        });
        json::line(Level::INFO, &self.state(), &fields)
    }

    fn state(&self) -> String {
        let (url, version) = (&self.url, env!("CARGO_PKG_VERSION"));
        match &self.waits_for {
            None => format!("KVS {version} is ready at {url}"),
            Some(reason) => {
                format!("KVS {version} is up at {url}, but not ready: it waits for {reason}")
            }
        }
    }

    /// Contains a new token only `on_terminal`, since other output may be saved.
    fn text(&self, option: &str, on_terminal: bool) -> String {
        let state = self.state();
        let data_dir = self.data_dir.display();
        let cluster = self
            .cluster
            .map(|(address, id)| format!("Address for other nodes: {address}; cluster {id}\n"));
        let (cluster, examples) = (cluster.unwrap_or_default(), self.examples(option));
        let credentials = self.credentials.text(option, on_terminal);
        format!("{state}\nData directory: {data_dir}\n{cluster}\n{examples}\n\n{credentials}")
    }

    fn examples(&self, option: &str) -> String {
        let (url, kvs) = (&self.url, program());
        let curl =
            if self.needs_ca { &format!("curl --cacert <({kvs} ca{option})") } else { "curl" };
        if self.waits_for.is_some() {
            let status = match self.credentials {
                Credentials::None => format!("{curl} {url}/cluster"),
                _ => format!("{kvs} cluster status{option}"),
            };
            return format!("Show its progress:\n  {curl} {url}/health\n  {status}");
        }
        let header = self.credentials.curl_header();
        format!(
            "\
Try it:
  {kvs} put home/room/socks '[\"red\",\"blue\"]'{option}
  {kvs} get home/room/socks{option}
  {curl}{header} {url}/kv/home/room/socks
Open the web console with: {kvs} ui{option}"
        )
    }
}

impl Credentials {
    fn of(settings: &Settings, node: &Node) -> Self {
        if !settings.auth_enabled {
            return Self::None;
        }
        let path = settings.data_dir.join(ROOT_TOKEN);
        let Ok(token) = std::fs::read_to_string(&path) else { return Self::Required };
        let token = token.trim();
        if node.database().authenticator().authenticate(token, node.database().now()).is_err() {
            return Self::Required;
        }
        let new = node.database().authenticator().created_root_token().then(|| token.to_owned());
        Self::RootToken { path, new }
    }

    fn curl_header(&self) -> String {
        match self {
            Self::None => String::new(),
            Self::RootToken { path, .. } => {
                format!(" -H \"Authorization: Bearer $(cat '{}')\"", path.display())
            }
            Self::Required => " -H \"Authorization: Bearer $KVS_TOKEN\"".to_owned(),
        }
    }

    fn text(&self, option: &str, on_terminal: bool) -> String {
        let kvs = program();
        match self {
            Self::None => {
                "Authentication is off (auth_enabled: false): anyone who reaches this port \
                           can read and write."
                    .to_owned()
            }
            Self::Required => format!(
                "HTTP requests need a token. Create one for the user root with:\n  \
                 export KVS_TOKEN=$({kvs} token create --root{option})"
            ),
            Self::RootToken { path, new } => {
                let token = new.as_ref().filter(|_| on_terminal);
                let token = token.map_or_default(|token| format!("\n  {token}"));
                let path = path.display();
                format!("HTTP requests need a token. The one in {path} is valid for a day.{token}")
            }
        }
    }
}

/// This program as it was called, since it may not be in the search path.
fn program() -> String {
    std::env::args().next().map_or_else(|| "kvs".to_owned(), |name| shell_word(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_greeting_has_the_address_for_other_nodes_and_what_the_node_waits_for() {
        let alone = Greeting {
            url: "http://127.0.0.1:81".to_owned(),
            data_dir: "data".into(),
            cluster: None,
            waits_for: None,
            credentials: Credentials::None,
            needs_ca: false,
        };
        let text = alone.text("", true);
        assert!(
            text.contains("is ready at http://127.0.0.1:81\nData directory: data\n\n"),
            "{text}"
        );
        let member = Greeting {
            cluster: Some((([127, 0, 0, 1], 1_081).into(), Uuid::nil())),
            waits_for: Some("the rest of the data".to_owned()),
            ..alone
        };
        let text = member.text("", true);
        let cluster = format!("other nodes: 127.0.0.1:1081; cluster {}\n\n", Uuid::nil());
        assert!(text.contains(&cluster), "{text}");
        assert!(text.contains("not ready: it waits for the rest"), "{text}");
        assert!(text.contains("/health") && !text.contains("Try it"), "{text}");
        let ready = Greeting { waits_for: None, ..member };
        let text = ready.in_background(" --local n", "n", Path::new("log"), true);
        assert!(text.contains("is ready at") && text.contains(" ui --local n\n"), "{text}");
        assert!(text.lines().count() <= 13, "{text}");
    }
}
