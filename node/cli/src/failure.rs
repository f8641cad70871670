//! Errors of commands: the message on standard error and the exit code.

use std::error::Error;
use std::fmt;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_client::{ClientError, ErrorCode, OUTCOME_UNKNOWN, Problem, UNAVAILABLE};
use kvs_formats::diagnostic::{Diagnostic, Remedy};
use kvs_system::config::{Environment, LoadError};
use kvs_types::causes::with_root_cause;

use crate::colour;
use crate::fault::Fault;
use crate::local_nodes::{self, LocalNodes};
use crate::remote::{DEFAULT_SERVER, saved};

pub(crate) const FAILED: u8 = 1;
pub const USAGE: u8 = 2;
/// The node does not run, or there is none at the address.
pub(crate) const NOT_RUNNING: u8 = 3;
/// `EX_USAGE` of `sysexits.h`.
const INVALID_CONFIGURATION: u8 = 64;

/// The node gives no advice, since it does not know its caller: an edge, for example, needs a new invitation.
const EXPIRED_TOKEN_HINT: &str = "if this store issued it, `kvs token create` on a node's machine makes a new one, with \
                                  `--root` or `--user NAME`";

/// Whether the client adds advice of its own to a rejection of its token. A command has only one token.
static HAS_TOKEN_ADVICE: AtomicBool = AtomicBool::new(false);

pub(crate) fn note_token_advice(has_advice: bool) {
    HAS_TOKEN_ADVICE.store(has_advice, Ordering::Relaxed);
}

/// The saved store that the command uses, which excludes `--ca` and `KVS_CA`.
pub(crate) static SAVED_STORE: OnceLock<String> = OnceLock::new();

/// Why a command ends without success.
#[derive(Debug)]
pub enum Failure {
    /// The reader closed standard output, as `head` does. This is no error.
    OutputClosed,
    /// The command has already printed the reason.
    Printed {
        code: u8,
    },
    Reason {
        text: String,
        code: u8,
    },
}

impl Failure {
    pub fn new(reason: impl Into<String>) -> Self {
        Self::with_code(reason, FAILED)
    }

    pub fn usage(reason: impl Into<String>) -> Self {
        Self::with_code(reason, USAGE)
    }

    pub(crate) fn not_running(reason: impl Into<String>) -> Self {
        Self::with_code(reason, NOT_RUNNING)
    }

    pub(crate) fn with_code(reason: impl Into<String>, code: u8) -> Self {
        Self::Reason { text: reason.into(), code }
    }

    /// The error of a request, preceded by the key that it was about.
    pub(crate) fn for_key(key: &str, error: ClientError) -> Self {
        Self::from(error).map_reason(|text| format!("{key}: {text}"))
    }

    /// Changes the text, and keeps the exit code.
    pub(crate) fn map_reason(self, change: impl FnOnce(String) -> String) -> Self {
        match self {
            Self::Reason { text, code } => Self::with_code(change(text), code),
            other => other,
        }
    }

    pub(crate) const fn code(&self) -> u8 {
        match self {
            Self::OutputClosed => 0,
            Self::Printed { code } | Self::Reason { code, .. } => *code,
        }
    }

    /// Prints the reason and returns the exit code.
    pub fn report(self) -> ExitCode {
        if let Self::Reason { text, .. } = &self {
            let label = colour::paint(&io::stderr(), colour::RED.bold(), "kvs:");
            // If standard error is closed, the exit code must do.
            let _ = writeln!(io::stderr(), "{label} {}", crate::output::inert(text));
        }
        self.code().into()
    }
}

/// The reason, as a part of another message.
impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reason { text, .. } => f.write_str(text),
            Self::OutputClosed | Self::Printed { .. } => Ok(()),
        }
    }
}

impl<E: Error + 'static> From<E> for Failure {
    fn from(error: E) -> Self {
        let error: &(dyn Error + 'static) = &error;
        if let Some(error) = error.downcast_ref::<io::Error>()
            && error.kind() == io::ErrorKind::BrokenPipe
        {
            return Self::OutputClosed;
        }
        let reason = with_root_cause(error);
        if let Some(error) = error.downcast_ref::<ClientError>() {
            return of_request(reason, error).into();
        }
        let is_configuration = error.is::<LoadError>();
        Self::with_code(reason, if is_configuration { INVALID_CONFIGURATION } else { FAILED })
    }
}

pub(crate) fn of_request(reason: String, error: &ClientError) -> Fault {
    let hint = match error {
        ClientError::UnexpectedAnswer { status: 202, detail, .. } => {
            return Fault::new(format!("202 Accepted: {detail}"));
        }
        ClientError::Problem(problem) if problem.kind == UNAVAILABLE => {
            return Fault::with_code(problem.detail.as_str(), NOT_RUNNING);
        }
        ClientError::Problem(problem) if problem.kind == OUTCOME_UNKNOWN => {
            return Fault::with_code(reason, NOT_RUNNING);
        }
        error if let Some(fault) = error.tls_fault() => {
            let login = SAVED_STORE.get().map(|name| format!("`kvs login {name} --ca FILE`"));
            let setting = login.as_deref().unwrap_or("--ca or KVS_CA");
            let remedy = Remedy::of_command(fault.remedy(setting));
            return Fault::with_code(
                Diagnostic::new(error.to_string()).with_remedy(remedy),
                NOT_RUNNING,
            );
        }
        error if error.proxy().is_some() => {
            "check that proxy, or list the node in NO_PROXY".to_owned()
        }
        ClientError::Connect { url, .. } => {
            let hint = "is a node running there? `kvs status` shows yours, `kvs start` starts one";
            let is_default = url.origin().ascii_serialization() == DEFAULT_SERVER;
            if is_default { with_saved_stores(hint) } else { hint.to_owned() }
        }
        error if error.status() == Some(401) && HAS_TOKEN_ADVICE.load(Ordering::Relaxed) => {
            String::new()
        }
        error if error.code() == Some(ErrorCode::TokenExpired) => EXPIRED_TOKEN_HINT.to_owned(),
        error if error.status() == Some(401) => with_saved_stores(&credentials_hint()),
        error if error.code() == Some(ErrorCode::SessionBehind) => {
            "to accept earlier data, remove ~/.kvs/sessions".to_owned()
        }
        ClientError::Problem(problem) if is_unknown_request(problem) => {
            "the node may run an earlier release, which lacks this feature".to_owned()
        }
        _ => String::new(),
    };
    // Scripts must not take a node that did not answer for a key that is missing.
    let unanswered = matches!(error, ClientError::Connect { .. } | ClientError::Interrupted { .. });
    let remedy = (!hint.is_empty()).then_some(Remedy::OfCommand(hint));
    Fault::with_code(
        Diagnostic::new(reason).with_remedy(remedy),
        if unanswered { NOT_RUNNING } else { FAILED },
    )
}

/// Whether the node lacks a route or a parameter that this program uses. Released nodes give an unknown name the same
/// code as an invalid value, so only the text of their error tells the two apart.
fn is_unknown_request(problem: &Problem) -> bool {
    match problem.code() {
        // The client checks keys itself, so the reserved name is that of a route.
        ErrorCode::KeyMalformed => problem.detail.contains("is \"_"),
        ErrorCode::QueryMalformed => problem.detail.contains("is unknown"),
        code => code == ErrorCode::NoRoute,
    }
}

/// No command selects a saved store by itself, so people forget to name it.
fn with_saved_stores(hint: &str) -> String {
    let options = saved::options(&Environment::read());
    options.map_or_else(|| hint.to_owned(), |options| format!("{hint}; or use {options}"))
}

fn credentials_hint() -> String {
    match LocalNodes::find(&Environment::read()).choices().as_slice() {
        [] if local_nodes::has_service() => {
            "the service on this machine needs no token from root: try it with sudo".to_owned()
        }
        [] => {
            "sign in with `kvs login ADDRESS`, or run `kvs token create --root` on the node's machine or in its pod"
                .to_owned()
        }
        nodes => {
            let options = local_nodes::options(nodes);
            format!("your own nodes on this machine need no token: {options}")
        }
    }
}
