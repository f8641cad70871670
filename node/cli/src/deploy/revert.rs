//! `kvs rollback --to DEPLOYMENT` and `kvs deployment undo`. The node computes and writes both, as it does for the console.

use kvs_client::full::{Deployment, DeploymentRequest};
use kvs_client::{DeploymentState, ErrorCode};
use kvs_system::text::escaped;

use super::changes::{KeyChange, Totals};
use super::delivery::unreachable_sites;
use super::progress::Event;
use super::stage::undo_request;
use super::writer::{Writer, new_id};
use super::{access, older_nodes, refusals, review};
use crate::difference::Reveal;
use crate::fault::Fault;
use crate::{CommandResult, Failure, output, terminal};

#[derive(Debug)]
pub(crate) struct Revert<'a> {
    pub(crate) writer: Writer<'a>,
    pub(crate) reveal: Reveal,
    pub(crate) message: Option<&'a str>,
    pub(crate) dry_run: bool,
    pub(crate) yes: bool,
}

impl Revert<'_> {
    /// Makes the prefix equal to what it was after the deployment.
    pub(crate) async fn restore(&self, target: &Deployment) -> CommandResult {
        let Deployment { prefix, id, state, .. } = target;
        if *state == DeploymentState::Undone {
            output::notice(format_args!("{id} was undone, so its values may be bad"));
        } else if older_nodes::with_intent(self.writer.client, target.clone()).await?.is_unchecked()
        {
            output::notice(format_args!("the values of {id} have not passed their check"));
        }
        let message = format!("Roll back to {id}");
        let request = DeploymentRequest {
            id: new_id('d'),
            message,
            restore: Some(id.clone()),
            ..DeploymentRequest::default()
        };
        self.run(target, request, &format!("Roll {} back to {id}?", escaped(prefix))).await
    }

    /// Reverts only the changes of the deployment.
    pub(super) async fn undo(&self, deployment: &Deployment) -> CommandResult {
        for pattern in deployment.schemas() {
            output::notice(format_args!("this also undoes the change of the schema of {pattern}"));
        }
        self.run(deployment, undo_request(deployment, None), &format!("Undo {}?", deployment.id))
            .await
    }

    async fn run(
        &self,
        subject: &Deployment,
        mut request: DeploymentRequest,
        question: &str,
    ) -> CommandResult {
        let (client, prefix) = (self.writer.client, &subject.prefix);
        let now = client.full().delivery(prefix, None, true).await?;
        request.previous = now.current;
        request.message = self.message.map_or(request.message, str::to_owned);
        let preview = client.full().preview_deployment(prefix, &request).await;
        let preview = preview.map_err(|error| Failure::for_key(prefix, error))?;
        let changes = access::masked(client, prefix, &preview.changes, self.reveal).await;
        output::even_if_closed(self.print(prefix, &changes))?;
        let violates =
            preview.refusals.iter().any(|it| it.problem.code() == ErrorCode::SchemaViolated);
        let advice = if violates {
            " To restore the earlier schema too, revert the commit and apply it, or undo the deployment that set the schema."
        } else {
            ""
        };
        review::refuse(
            preview.refusals.iter().map(refusals::describe).collect::<Vec<_>>(),
            &format!("Nothing was changed.{advice}"),
        )?;
        if self.dry_run {
            return Ok(());
        }
        // An undo is recorded even so, since it ends a check, and so is a rollback that ends drift.
        if preview.changes.is_empty() && request.undo.is_none() && now.drifted != Some(true) {
            return self.wait(now.deployment.as_ref()).await;
        }
        // Unlike an apply, this needs no option: an outage must not stand in the way of its remedy.
        if let Some(sites) = unreachable_sites(&now.nodes) {
            output::notice(format_args!(
                "{sites}, where the present values stay until it is reached again"
            ));
        }
        terminal::confirm(self.yes, question)?;
        let written = self.writer.deploy(prefix, &request).await.map_err(Fault::from)?;
        self.writer.report(prefix, &Event::written(&written));
        if request.undo.is_some() {
            self.writer.note_kept_schemas(subject, &written);
        }
        self.wait(Some(&written)).await
    }

    async fn wait(&self, deployment: Option<&Deployment>) -> CommandResult {
        match deployment.zip(self.writer.options.wait) {
            Some((deployment, share)) => {
                self.writer.report_refusals(&self.writer.wait(deployment, share).await?).await;
                Ok(())
            }
            None => Ok(()),
        }
    }

    fn print(&self, prefix: &str, changes: &[KeyChange<'_>]) -> CommandResult {
        let (mut totals, is_json) = (Totals::default(), self.writer.reporter.is_json);
        if !is_json && !changes.is_empty() {
            output::report(escaped(prefix))?;
        }
        for change in changes {
            totals.add(change.action());
            change.print(is_json)?;
        }
        totals.print(is_json)
    }
}
