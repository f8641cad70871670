//! Names the instances that do not run a deployment, even if the command succeeds.

use std::time::Duration;

use kvs_client::{Delivery, RollCall, RollCallRequest};
use tokio::time::{Instant, sleep};

use super::writer::Writer;
use crate::format::{counted, shell_word};
use crate::instances::roll_call::{self, Unheld, objections, objects};

/// How long a command without a check waits for instances that are busy or silent.
const PATIENCE: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(300);

impl Writer<'_> {
    /// Names the instances that refuse the current deployment, for a command that has no built-in check. Scripts read neither
    /// that nor its failure, so both go to standard error.
    pub(super) async fn report_refusals(&self, delivery: &Delivery) {
        let Some(current) = delivery.deployment.as_ref().filter(|it| it.current) else { return };
        let (prefix, id, began) = (&current.prefix, &current.id, Instant::now());
        let (request, mut found) = (RollCallRequest::default(), RollCall::default());
        let busy = |found: &RollCall| found.users.values().map(|user| user.busy).sum::<u64>();
        while let Some(left) = PATIENCE.checked_sub(began.elapsed()) {
            let patience = left.max(PAUSE * 3);
            match roll_call::hold(self.client, prefix, &request, patience, |_| false).await {
                Ok(later) => found = later,
                Err(Unheld::Denied(_)) => return,
                Err(failure) => {
                    return self
                        .reporter
                        .notice(format!("cannot ask the instances of {prefix}: {failure}"));
                }
            }
            if busy(&found) == 0 {
                break;
            }
            sleep(PAUSE).await;
        }
        let age =
            Duration::from_millis(delivery.now.saturating_sub(current.timestamp)) + began.elapsed();
        let all = found
            .users
            .iter()
            .flat_map(|(user, all)| all.instances.iter().map(move |it| (user, it)));
        let mut lines = objections(all.filter(|(_, instance)| objects(instance, age)));
        lines.extend(
            (busy(&found) > 0).then(|| {
                format!("still busy with the values: {}", counted(busy(&found), "instance"))
            }),
        );
        self.note_exceptions(prefix, id, &lines);
    }

    pub(super) fn note_exceptions(&self, prefix: &str, deployment: &str, lines: &[String]) {
        for line in lines {
            self.reporter.notice(format!("{prefix}: {line}"));
        }
        if !lines.is_empty() {
            let see = self.instances_command(prefix);
            self.reporter.notice(format!("not all instances run {deployment}; see: {see}"));
        }
    }

    pub(super) fn instances_command(&self, prefix: &str) -> String {
        format!("kvs instances {}{}", shell_word(prefix), self.reporter.options)
    }
}
