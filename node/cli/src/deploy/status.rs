//! `kvs deployment status`.

use kvs_client::{Delivery, Deployment, DeploymentKind, DeploymentState};
use kvs_system::config::Environment;
use kvs_system::text::escaped;

use super::delivery::{self, Count, Share};
use super::writer::Writer;
use super::{exit, holds, records};
use crate::output::{self, Table};
use crate::{CommandResult, Failure};

pub(super) async fn run(
    writer: Writer<'_>,
    deployment: &Deployment,
    environment: &Environment,
) -> CommandResult {
    let (Deployment { prefix, id, .. }, Writer { client, options, .. }) = (deployment, writer);
    if let Some(share) = options.wait {
        delivery::wait(writer, (prefix, id), options.timeout, |found| share.is_reached(found))
            .await?;
    }
    let found = client.delivery(prefix, Some(id), true).await?;
    let deployment = found.deployment.as_ref().unwrap_or(deployment);
    output::even_if_closed(if writer.reporter.is_json {
        output::report_json(&found)
    } else {
        print(deployment, &found)
    })?;
    writer.report_refusals(&found).await;
    if let Some(reason) = delivery::overtaking(&found) {
        return Err(Failure::new(reason));
    }
    if found.drifted == Some(true) {
        return Err(Failure::new(format!(
            "the keys of {prefix} differ from its current deployment: they were written directly, or two deployments \
             were merged. `kvs plan` shows the differences, and `kvs apply` removes them"
        )));
    }
    // The check itself may ask, and cannot have passed yet.
    let is_in_check = environment.checked_deployment.as_ref() == Some(id);
    match deployment.state {
        DeploymentState::Failed if !is_in_check => {
            Err(Failure::new(format!("the check of {id} has failed, and it was not undone")))
        }
        DeploymentState::Undone => Err(Failure::new(format!("{id} was undone"))),
        _ if !options.wait.unwrap_or(Share::ALL).is_reached(&found) => Err(Failure::with_code(
            format!("not all nodes and edges have confirmed {id}"),
            exit::UNCONFIRMED,
        )),
        _ if is_in_check => Ok(()),
        _ => expect_checked(writer, deployment),
    }
}

fn expect_checked(writer: Writer<'_>, deployment: &Deployment) -> CommandResult {
    if deployment.current
        && matches!(deployment.kind(), DeploymentKind::Announcement | DeploymentKind::Barrier)
    {
        let reason = "an apply has begun to narrow modes, but has not written its values; unless its job still runs, repeat it";
        return Err(Failure::with_code(reason, exit::UNCONFIRMED));
    }
    let Some(origin) = deployment.origin().filter(|_| deployment.is_unchecked()) else {
        return Ok(());
    };
    let reason = format!(
        "the values of {origin} have not passed their check; unless their job still runs, repeat it, or choose a rollback from: {}",
        writer.command("list", &deployment.prefix)
    );
    Err(Failure::with_code(reason, exit::UNCONFIRMED))
}

fn print(Deployment { prefix, id, state, .. }: &Deployment, found: &Delivery) -> CommandResult {
    let later = found.current.as_ref().filter(|current| *current != id);
    let later = later.map_or_default(|current| format!("; the current deployment is {current}"));
    output::report(escaped(&format!("{prefix}  {id}  {}{later}", records::state(*state))))?;
    for hold in found.holds() {
        output::report(format_args!("{}  held by {}", escaped(prefix), holds::describe(hold)))?;
    }
    let sites = delivery::by_site(&found.nodes).into_iter().map(|(site, nodes)| {
        (
            site.unwrap_or("nodes"),
            Count::of_nodes(nodes.iter().copied()),
            delivery::lacking_nodes(nodes),
        )
    });
    let edges = (!found.edges.is_empty())
        .then(|| ("edges", Count::of_edges(found), delivery::lacking_edges(found)));
    let mut table = Table::new(["WHERE", "CONFIRMED", "LACKING"]);
    for (place, count, lacking) in sites.chain(edges) {
        let mut lacking = lacking.iter().map(|line| escaped(line).to_string());
        table.row([
            escaped(place).to_string(),
            count.to_string(),
            lacking.next().unwrap_or_default(),
        ]);
        lacking.for_each(|line| table.row([String::new(), String::new(), line]));
    }
    table.print()?;
    delivery::withheld(&found.withheld).iter().try_for_each(|line| output::report(escaped(line)))
}
