//! Where the notices and the progress of a deployment go, and how its reader is advised.

use std::sync::{Mutex, PoisonError};

use kvs_formats::diagnostic::{Audience, Diagnostic};

use super::progress::Event;
use crate::fault::Fault;
use crate::output;
use crate::remote::Remote;

#[derive(Debug)]
pub(crate) struct Reporter {
    audience: Audience,
    pub(super) is_json: bool,
    /// The options by which a suggested command reaches the same store.
    pub(super) options: String,
    /// The same for a command that may need more rights than the caller has.
    pub(super) options_without_token: String,
    notices: Mutex<Vec<String>>,
}

impl Reporter {
    pub(crate) fn of_command(remote: &Remote) -> Self {
        Self {
            audience: Audience::Command,
            is_json: remote.json,
            options: remote.to_options(),
            options_without_token: remote.to_options_without_token(),
            notices: Mutex::default(),
        }
    }

    pub(super) fn of_resource() -> Self {
        Self { audience: Audience::Resource, ..Self::of_command(&Remote::default()) }
    }

    pub(super) fn notice(&self, notice: impl Into<Diagnostic>) {
        let sentence = notice.into().sentence(self.audience);
        output::notice(&sentence);
        self.notices.lock().unwrap_or_else(PoisonError::into_inner).push(sentence);
    }

    /// Reports a fault that does not end the work.
    pub(super) fn fault(&self, fault: &Fault) {
        fault.diagnostics().iter().for_each(|diagnostic| self.notice(diagnostic.clone()));
    }

    pub(super) fn event(&self, prefix: &str, event: &Event<'_>) {
        event.print(prefix, self.is_json);
    }

    /// The notices so far, for readers who do not see standard error.
    pub(super) fn notices(&self) -> Vec<String> {
        self.notices.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
