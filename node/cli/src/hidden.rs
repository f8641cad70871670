//! Keys that a recursive command leaves unchanged, because its user cannot list them.

use std::time::Duration;

use kvs_client::Client;

use crate::{Failure, format, output};

const RATE_LIMIT_PAUSE: Duration = Duration::from_secs(1);

/// Whether there are such keys at or below `key`. If the node does not reveal that, prints a notice and returns `None`.
///
/// A command must not fail for `None`. A node never reveals whether keys exist outside the caller's scopes, so the command
/// would fail every time, also if nothing remains.
pub(crate) async fn exist(client: &Client, key: &str) -> Result<Option<bool>, Failure> {
    loop {
        match client.has_hidden(key.trim_end_matches('/')).await {
            Ok(Some(exist)) => return Ok(Some(exist)),
            Ok(None) => break,
            Err(error) if error.status() == Some(429) => tokio::time::sleep(RATE_LIMIT_PAUSE).await,
            Err(error) => return Err(error.into()),
        }
    }
    output::notice(format_args!(
        "this covers only the keys that you may read; {} may have keys that are outside your scopes",
        format::prefix(key.trim_end_matches('/'))
    ));
    Ok(None)
}

/// The message for such keys. `done` is what has happened to the others, such as `deleted`.
pub(crate) fn describe(key: &str, done: &str) -> String {
    let place = format::prefix(key.trim_end_matches('/'));
    format!("{place} has keys that you may not read; those were not {done}")
}
