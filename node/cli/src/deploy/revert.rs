//! `kvs rollback --to DEPLOYMENT` and `kvs deployment undo`. The node computes and writes both, as it does for the console.

use kvs_client::{Deployment, DeploymentKind, DeploymentRequest, DeploymentState, ErrorCode};
use kvs_system::text::escaped;

use super::changes::{KeyChange, Totals};
use super::delivery::unreachable_sites;
use super::progress::Event;
use super::stage::undo_request;
use super::writer::{Writer, command_line, new_id};
use super::{access, lookup, outlook, refusals, review};
use crate::difference::Reveal;
use crate::fault::Fault;
use crate::format::shell_word;
use crate::{CommandResult, Failure, output, question};

#[derive(Debug)]
pub(crate) struct Revert<'a> {
    pub(crate) writer: Writer<'a>,
    pub(crate) reveal: Reveal,
    pub(crate) message: Option<&'a str>,
    pub(crate) dry_run: bool,
    pub(crate) yes: bool,
    pub(crate) hold: bool,
}

impl Revert<'_> {
    /// Makes the prefix equal to what it was after the deployment.
    pub(crate) async fn restore(&self, target: &Deployment) -> CommandResult {
        let Deployment { prefix, id, state, .. } = target;
        if *state == DeploymentState::Undone {
            output::notice(format_args!("{id} was undone, so its values may be bad"));
        } else if target.is_unchecked() {
            output::notice(format_args!("the values of {id} have not passed their check"));
        }
        let request = restore_request(id, format!("Roll back to {id}"));
        self.run(target, request, &format!("Roll {} back to {id}?", escaped(prefix))).await
    }

    /// Undoes the last change of a prefix. A second undo takes the first one back, as it always has, but not silently, and not
    /// past a hold. With a hold of its own, it is what a person runs who has forgotten that at first.
    pub(super) async fn undo_last(&self, current: &Deployment) -> CommandResult {
        let last = self.writer.last_change(current).await?;
        let Deployment { prefix, id, .. } = &last;
        if matches!(last.kind(), DeploymentKind::Undo | DeploymentKind::Rollback) {
            if self.hold {
                return self.hold_earlier(prefix).await;
            }
            let reason = format!(
                "the last change, {id}, is itself an undo or a rollback, so undoing it brings back what it has taken out"
            );
            if self.writer.client.delivery(prefix, None, true).await?.holds().next().is_some() {
                let undo = self.writer.command("undo", prefix);
                return Err(Failure::new(format!(
                    "{reason}, despite a hold; if you mean that, run: {undo} {id}"
                )));
            }
            let list = self.writer.command("list", prefix);
            output::notice(format_args!("{reason}; to go further back, give an id from: {list}"));
        } else if last.id != current.id {
            output::notice(format_args!("{} has changed nothing, so this undoes {id}", current.id));
        }
        self.undo(&last).await
    }

    /// Adds a hold to the undos and rollbacks since the last apply, by a rollback that changes nothing.
    async fn hold_earlier(&self, prefix: &str) -> CommandResult {
        let now = self.writer.client.delivery(prefix, None, true).await?;
        let current = self.writer.find(prefix, None).await?;
        let id = &current.id;
        if now.drifted == Some(true) {
            return Err(Failure::new(format!(
                "that is undone already, and keys of {prefix} were written directly; to take those writes back too, and \
                 hold, run: kvs rollback {} --to {id} --hold{}",
                shell_word(prefix),
                self.writer.reporter.options
            )));
        }
        output::notice("that is undone already, so this only adds the hold");
        let request = restore_request(id, format!("Hold the values of {id}"));
        self.run(&current, request, &format!("Hold the values of {}?", escaped(prefix))).await
    }

    /// Reverts only the changes of the deployment.
    pub(super) async fn undo(&self, deployment: &Deployment) -> CommandResult {
        if self.hold && deployment.state == DeploymentState::Undone {
            return self.hold_earlier(&deployment.prefix).await;
        }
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
        let now = client.delivery(prefix, None, true).await?;
        if self.hold {
            crate::release::note_old_members(client, "the hold").await;
        }
        (request.previous, request.hold) = (now.current.clone(), self.hold);
        request.writer = Some(command_line());
        request.message = self.message.map_or(request.message, str::to_owned);
        let preview = client.preview_deployment(prefix, &request).await;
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
        if !self.hold
            && let Ok(Some(last)) = lookup::last_apply(client, prefix).await
            && departs_from(&last, subject, &request)
        {
            outlook::note_overwriter(&last, &now);
        }
        if self.dry_run {
            return Ok(());
        }
        // An undo is recorded even so, since it ends a check, and so is a rollback that ends drift or holds.
        let is_recorded = request.undo.is_some() || self.hold || now.drifted == Some(true);
        if preview.changes.is_empty() && !is_recorded {
            return self.wait(now.deployment.as_ref()).await;
        }
        // Unlike an apply, this needs no option: an outage must not stand in the way of its remedy.
        if let Some(sites) = unreachable_sites(&now.nodes) {
            output::notice(format_args!(
                "{sites}, where the present values stay until it is reached again"
            ));
        }
        question::confirm(client, self.yes, question).await?;
        let written = self.writer.deploy(prefix, &request).await.map_err(Fault::from)?;
        self.writer.report(prefix, &Event::written(&written));
        if written.held {
            self.writer.report(prefix, &Event::Held { id: &written.id });
        }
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
            output::report_in(crate::colour::HEADING, escaped(prefix))?;
        }
        for change in changes {
            totals.add(change.action());
            change.print(is_json)?;
        }
        totals.print(is_json)
    }
}

fn restore_request(id: &str, message: String) -> DeploymentRequest {
    DeploymentRequest {
        id: new_id('d'),
        message,
        restore: Some(id.to_owned()),
        ..DeploymentRequest::default()
    }
}

/// Whether the request leaves other values than the `last` apply. The undo of an undo or a rollback usually returns to those.
fn departs_from(last: &Deployment, subject: &Deployment, request: &DeploymentRequest) -> bool {
    if request.undo.is_none() {
        return subject.hash != last.hash;
    }
    subject.kind() == DeploymentKind::Apply
        && subject.created + subject.changed + subject.deleted > 0
}
