//! `kvs du` and `kvs quota`.

use clap::{Args, Subcommand};
use kvs_client::full::{Quota, QuotaRequest};
use kvs_config::Size;
use kvs_system::config::Environment;
use kvs_system::format::size;

use crate::remote::Remote;
use crate::{CommandResult, format, output};

/// Show the keys and bytes that the children of a prefix take.
///
/// Sizes are those on one node, after the compression of values. History has older versions, and deleted and expired
/// keys. Only what you may read is counted. The last line has the total.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs du
  kvs du shop --limit 10")]
pub struct Du {
    /// Key with all keys below it [default: all keys]
    prefix: Option<String>,

    /// Show only so many of the largest children
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    limit: u32,

    #[command(flatten)]
    remote: Remote,
}

impl Du {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        let prefix = self.prefix.as_deref().unwrap_or_default().trim_matches('/');
        let mut report = self.remote.client(environment).await?.usage(prefix, self.limit).await?;
        report.children.push(report.total);
        output::list(
            &report.children,
            self.remote.json,
            ["KEYS", "VALUES", "HISTORY", "PREFIX"],
            |it| [it.keys.to_string(), size(it.bytes), size(it.history_bytes), name(&it.prefix)],
        )?;
        if report.omitted > 0 {
            output::notice(format_args!(
                "the total includes {} more, which `--limit` has left out",
                report.omitted
            ));
        }
        Ok(())
    }
}

/// Limit the bytes and the number of keys of a prefix.
///
/// Bytes include history. Deletes and the undo of a deployment always pass. Changing a quota requires the scope
/// admin:cluster:update.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs quota set shop --bytes 1GiB --keys 10000
  kvs quota list")]
pub struct Quotas {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the quotas with their use
    List {
        #[command(flatten)]
        remote: Remote,
    },
    /// Set the limits of a prefix; one that you omit stays as it is
    Set {
        /// The most stored bytes, including history, such as 500MiB
        #[arg(long, value_name = "SIZE", required_unless_present = "keys")]
        bytes: Option<Size>,

        /// The most keys with a value
        #[arg(long, value_name = "NUMBER")]
        keys: Option<u64>,

        #[command(flatten)]
        target: Target,
    },
    /// Remove both limits of a prefix
    #[command(visible_alias = "rm")]
    Delete(Target),
}

#[derive(Debug, Args)]
struct Target {
    /// Key with all keys below it, or / for all keys
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    prefix: String,

    #[command(flatten)]
    remote: Remote,
}

impl Quotas {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        match self.action {
            Action::List { remote } => {
                print(&remote.client(environment).await?.quotas("").await?, remote.json)
            }
            Action::Set { bytes, keys, target } => {
                target.set(bytes.map(Size::as_bytes), keys, environment).await
            }
            Action::Delete(Target { prefix, remote }) => {
                Ok(remote.client(environment).await?.delete_quota(prefix.trim_matches('/')).await?)
            }
        }
    }
}

impl Target {
    async fn set(
        self,
        bytes: Option<u64>,
        keys: Option<u64>,
        environment: &Environment,
    ) -> CommandResult {
        let (client, prefix) =
            (self.remote.client(environment).await?, self.prefix.trim_matches('/'));
        let mut limits = QuotaRequest { max_bytes: bytes, max_keys: keys };
        if bytes.and(keys).is_none()
            && let Some(before) =
                client.quotas(prefix).await?.iter().find(|quota| quota.prefix == prefix)
        {
            limits = QuotaRequest {
                max_bytes: bytes.or(before.max_bytes),
                max_keys: keys.or(before.max_keys),
            };
        }
        Ok(client.set_quota(prefix, limits).await?)
    }
}

fn print(quotas: &[Quota], is_json: bool) -> CommandResult {
    output::list(quotas, is_json, ["KEYS", "MAX KEYS", "SIZE", "MAX SIZE", "PREFIX"], |it| {
        [
            it.keys.to_string(),
            format::or_dash(it.max_keys),
            size(it.bytes),
            format::or_dash(it.max_bytes.map(size)),
            name(&it.prefix),
        ]
    })
}

fn name(prefix: &str) -> String {
    format::key(if prefix.is_empty() { "/" } else { prefix }).into_owned()
}
