//! Questions before a change. Each begins with the store that it is about, so that nobody takes production for a test.

#![expect(clippy::disallowed_methods, reason = "all other questions must come through here")]

use std::time::Duration;

use kvs_client::Client;
use kvs_config::Settings;
use kvs_system::text::escaped;

use crate::{CommandResult, terminal};

/// People ask for some changes because a node is frozen. The question then has only the address.
const NAME_TIMEOUT: Duration = Duration::from_secs(2);

/// Requires the option `--yes`, or yes as the answer to a question about the store of this client.
pub async fn confirm(client: &Client, yes: bool, question: &str) -> CommandResult {
    if yes { Ok(()) } else { terminal::confirm(false, &about_client(client, question).await) }
}

/// Asks about the store of this client. `None` if there is no terminal to ask on.
pub async fn ask(client: &Client, question: &str) -> Option<bool> {
    if terminal::can_ask() { terminal::ask(&about_client(client, question).await) } else { None }
}

/// As [`confirm`], for a node of this machine, which need not run.
pub fn confirm_here(settings: &Settings, yes: bool, question: &str) -> CommandResult {
    terminal::confirm(yes, &about_node(settings, question))
}

/// As [`ask`], for a node of this machine.
pub fn ask_here(settings: &Settings, question: &str) -> Option<bool> {
    terminal::ask(&about_node(settings, question))
}

async fn about_client(client: &Client, question: &str) -> String {
    let name = tokio::time::timeout(NAME_TIMEOUT, client.store_name()).await;
    about(name.ok().and_then(Result::ok).flatten().as_deref(), client.address(), question)
}

fn about_node(settings: &Settings, question: &str) -> String {
    about(settings.store_name.as_deref(), &settings.data_dir.to_string_lossy(), question)
}

fn about(name: Option<&str>, place: &str, question: &str) -> String {
    match name {
        Some(name) => format!("Store {} ({}): {question}", escaped(name), escaped(place)),
        None => format!("Store at {}: {question}", escaped(place)),
    }
}
