//! Writes the retention period, the modes and the groups of a stage. Unlike its values, each is a write of its own.

use kvs_client::{ClientError, ErrorCode, Field, MetadataPatch, ModeSetting};
use kvs_types::Mode;
use uuid::Uuid;

use super::plan::{Plan, RetentionChange};
use super::writer::Writer;
use crate::fault::Fault;
use crate::format::shell_word;

impl Writer<'_> {
    /// Sets what protects the values before they are written.
    pub(super) async fn protect(&self, plan: &Plan<'_>) -> Result<(), Fault> {
        if let Some(change) = plan.retention.filter(|change| !change.shortens()) {
            self.set_retention(plan.prefix(), change).await?;
        }
        for change in &plan.modes {
            if let Some(mode) = change.narrowed() {
                self.set_mode(change.key, mode, change.group.and_then(|group| group.id)).await?;
            }
        }
        Ok(())
    }

    /// Sets what an undo could not take back: wider access, and a period that deletes older versions.
    pub(super) async fn relax(&self, plan: &Plan<'_>) -> Result<(), Fault> {
        for change in &plan.modes {
            if let Some(mode) = change.widened() {
                self.set_mode(change.key, mode, None).await?;
            }
        }
        match plan.retention.filter(|change| change.shortens()) {
            Some(change) => self.set_retention(plan.prefix(), change).await,
            None => Ok(()),
        }
    }

    /// Narrower modes outlast an undo, since the history still has the values that they hide.
    pub(super) fn note_kept_modes(&self, plan: &Plan<'_>, reason: &str) {
        for change in &plan.modes {
            if let Some(old) = change.before.group.filter(|_| change.replaces_group()) {
                self.reporter.notice(format!(
                    "{} keeps its new group, since {reason}; to return it to the old one: kvs chown :{old} {}{}",
                    change.key,
                    shell_word(change.key),
                    self.reporter.options
                ));
            }
        }
        for change in plan.modes.iter().filter(|change| change.removes_permissions()) {
            self.reporter.notice(format!(
                "{} keeps its narrower mode, since {reason}; to open it again: kvs chmod {} {}{}",
                change.key,
                change.present(),
                shell_word(change.key),
                self.reporter.options
            ));
        }
    }

    async fn set_retention(&self, prefix: &str, change: RetentionChange) -> Result<(), Fault> {
        let period = change.after.to_string();
        match self.repeat(async || self.client.set_retention(prefix, &period).await).await {
            Err(error) if change.is_default && error.code() == Some(ErrorCode::SwitchedOff) => {
                self.reporter.notice(format!(
                    "the node keeps no history, so {prefix} cannot be rolled back"
                ));
                Ok(())
            }
            result => result.map_err(|error| unset("retention period", prefix, error)),
        }
    }

    async fn set_mode(&self, key: &str, mode: Mode, group: Option<Uuid>) -> Result<(), Fault> {
        let patch = MetadataPatch {
            mode: Some(ModeSetting::Bits(mode.bits())),
            group: group.map_or(Field::Keep, Field::Set),
            ..MetadataPatch::default()
        };
        let patched = self.repeat(async || self.client.patch_metadata(key, &patch).await).await;
        patched.map(drop).map_err(|error| unset("mode", key, error))
    }
}

pub(super) fn unset(setting: &str, key: &str, error: ClientError) -> Fault {
    Fault::for_key(&format!("cannot set the {setting} of {key}"), error)
}
