//! `kvs edge enrolment`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use kvs_cli::output::{self, Table};
use kvs_cli::remote::Remote;
use kvs_cli::{CommandResult, Failure, format};
use kvs_edge::fleet::{Enrolment, Issued, NewEnrolment, Route};
use kvs_edge::invitation::{Grant, Invitation, NAME_PLACEHOLDER};
use kvs_system::config::Environment;
use kvs_system::text::escaped;
use reqwest::Method;

use super::options::{authorities, path, prefixes, print_invitation, route};

/// Create and list enrolment files, with which many devices can become edges.
///
/// Each device exchanges the file for its own credentials, and does not keep the file's secret. `kvs user delete NAME`
/// ends an enrolment, but keeps its edges.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs edge enrolment list")]
pub(super) struct Enrolments {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Create(Create),
    #[command(visible_alias = "ls")]
    List(List),
}

/// Print an enrolment file, with which many devices can join under their own names.
///
/// A device cannot take the name of an existing edge or user. Any earlier file of the same enrolment stops working.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs edge enrolment create shops --names 'shop-*' --uses 500 --pull catalog --push 'shops/{name}' --hub https://kvs.example.org > shops.edge")]
struct Create {
    /// Name of the enrolment and of its user
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: String,

    /// Names that devices can take, where * matches any text
    #[arg(long, value_name = "PATTERN")]
    names: String,

    /// Number of devices that can enrol
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    uses: u32,

    /// How long devices can enrol
    #[arg(long, default_value = "30d")]
    ttl: String,

    /// Prefix that each device copies from the hub, with `{name}` for its name; can be repeated
    #[arg(long, value_name = "PREFIX", required_unless_present = "push")]
    pull: Vec<String>,

    /// Prefix that each device owns, with `{name}` for its name; can be repeated
    #[arg(long, value_name = "PREFIX")]
    push: Vec<String>,

    /// Address at which devices reach the hub; can be repeated
    #[arg(long, value_name = "URL", value_delimiter = ',', required = true)]
    hub: Vec<String>,

    /// PEM file with the CA certificates that verify the hub [default: --ca, the store's own CA for addresses with a
    /// node's port, or each device's system certificates]
    #[arg(long, value_name = "FILE")]
    hub_ca: Option<PathBuf>,

    #[command(flatten)]
    remote: Remote,
}

/// List the enrolments of this hub, with their uses and expiry.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  kvs edge enrolment list")]
struct List {
    #[command(flatten)]
    remote: Remote,
}

impl Enrolments {
    pub(super) async fn run(self, environment: &Environment) -> CommandResult {
        match self.action {
            Action::Create(create) => create.run(environment).await,
            Action::List(list) => list.run(environment).await,
        }
    }
}

impl Create {
    async fn run(self, environment: &Environment) -> CommandResult {
        let grant = Grant { pull: prefixes(&self.pull), push: prefixes(&self.push), shared: false };
        grant.check_template().map_err(|error| Failure::usage(error.to_string()))?;
        let ca = authorities(self.hub_ca.as_deref(), &self.remote, environment)?;
        let client = self.remote.client(environment).await?;
        let Route { hub, ca } = route(&self.hub, ca, &client).await?;
        let route = Route { hub, ca: Some(ca.unwrap_or_default()) };
        let new = NewEnrolment { names: self.names, grant, route, uses: self.uses, ttl: self.ttl };
        let Issued { secret, revision, grant, route, .. } =
            client.call_route(Method::PUT, &path("enrolments", &self.name), &new).await?;
        let (name, enrolment) = (NAME_PLACEHOLDER.to_owned(), Some(secret));
        print_invitation(
            &Invitation { name, grant, enrolment, revision, ..Invitation::default() }
                .with_route(&route),
        )
    }
}

impl List {
    async fn run(self, environment: &Environment) -> CommandResult {
        let files: Vec<Enrolment> =
            self.remote.client(environment).await?.list_route("api/enrolments").await?;
        if self.remote.json {
            return files.iter().try_for_each(output::json);
        }
        let mut table =
            Table::new(["ENROLMENT", "NAMES", "STATE", "USED", "EXPIRES", "PULLS", "PUSHES"]);
        for Enrolment { name, names, grant, uses, used, expires, state } in files {
            let (used, expires) = (format!("{used} of {uses}"), format::time(expires));
            let cells =
                [name, names, state, used, expires, grant.pull.join(","), grant.push.join(",")];
            table.row(cells.map(|cell| escaped(&cell).to_string()));
        }
        table.print()
    }
}
