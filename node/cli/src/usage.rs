//! `kvs du` and `kvs quota`.

use clap::{Args, Subcommand};
use kvs_client::{Quota, QuotaRequest};
use kvs_config::Size;
use kvs_system::config::Environment;
use kvs_system::format::size;

use crate::remote::Remote;
use crate::{CommandResult, format, output};

/// Show the number of keys and bytes below each child of a prefix.
///
/// Sizes are measured on one node, after values are compressed. HISTORY covers older versions, and deleted and expired
/// keys. Only keys that you may read are counted. The last line shows the total.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs du
  kvs du shop --limit 10")]
pub struct Du {
    /// Prefix to measure [default: all keys]
    prefix: Option<String>,

    /// Number of children to show, largest first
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

/// Limit the size and the number of keys of a prefix.
///
/// The size includes history. A quota never blocks a delete or the undo of a deployment. Changing a quota requires the
/// scope admin:cluster:update.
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
    /// List the quotas and their usage
    List {
        #[command(flatten)]
        remote: Remote,
    },
    /// Set the limits of a prefix; a limit that you omit is unchanged
    Set {
        /// Maximum size including history, such as 500MiB
        #[arg(long, value_name = "SIZE", required_unless_present = "keys")]
        bytes: Option<Size>,

        /// Maximum number of keys that have a value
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
    /// Prefix, or / for all keys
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
