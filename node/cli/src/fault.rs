//! The failures of the steps that `kvs apply` shares with the operator. Unlike a [`Failure`], they are no sentences yet.

use kvs_client::ClientError;
use kvs_formats::diagnostic::{Audience, Diagnostic};
use kvs_types::causes::with_root_cause;

use crate::Failure;
use crate::failure::{self, FAILED, USAGE};

#[derive(Debug)]
pub(crate) struct Fault {
    /// Each is a line of the message.
    diagnostics: Vec<Diagnostic>,
    /// The exit code of a command.
    code: u8,
}

impl Fault {
    pub(crate) fn new(diagnostic: impl Into<Diagnostic>) -> Self {
        Self::with_code(diagnostic, FAILED)
    }

    pub(crate) fn usage(diagnostic: impl Into<Diagnostic>) -> Self {
        Self::with_code(diagnostic, USAGE)
    }

    pub(crate) fn with_code(diagnostic: impl Into<Diagnostic>, code: u8) -> Self {
        Self { diagnostics: vec![diagnostic.into()], code }
    }

    pub(crate) const fn of_all(diagnostics: Vec<Diagnostic>) -> Self {
        Self { diagnostics, code: FAILED }
    }

    /// The error of a request, preceded by the key that it was about.
    pub(crate) fn for_key(key: &str, error: ClientError) -> Self {
        Self::from(error).map_cause(|cause| format!("{key}: {cause}"))
    }

    /// Changes the cause of the last diagnostic, which is usually the only one.
    pub(crate) fn map_cause(mut self, change: impl FnOnce(&str) -> String) -> Self {
        if let Some(last) = self.diagnostics.last_mut() {
            last.cause = change(&last.cause);
        }
        self
    }

    pub(crate) fn followed_by(mut self, line: impl Into<Diagnostic>) -> Self {
        self.diagnostics.push(line.into());
        self
    }

    pub(crate) fn exiting_with(self, code: u8) -> Self {
        Self { code, ..self }
    }

    pub(crate) fn diagnostics(&self) -> &[Diagnostic] {
        &self.diagnostics
    }

    pub(crate) fn message(&self, audience: Audience) -> String {
        self.diagnostics.iter().map(|it| it.sentence(audience)).collect::<Vec<_>>().join("\n")
    }
}

impl From<Diagnostic> for Fault {
    fn from(diagnostic: Diagnostic) -> Self {
        Self::new(diagnostic)
    }
}

impl From<ClientError> for Fault {
    fn from(error: ClientError) -> Self {
        failure::of_request(with_root_cause(&error), &error)
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Self::with_code(fault.message(Audience::Command), fault.code)
    }
}
