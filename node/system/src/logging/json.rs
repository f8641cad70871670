//! What a node with a JSON log writes beside that log and at any level: its greeting, why it ends, and panics.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write as _};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tracing::Level;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};

use super::OWN_TARGET;

/// The members of a line of the log, in the same order.
#[derive(Serialize)]
struct Line<'a> {
    timestamp: String,
    level: &'a str,
    message: &'a str,
    #[serde(flatten)]
    fields: &'a Value,
    target: &'a str,
}

/// A line without its end. `fields` is an object.
pub fn line(level: Level, message: &str, fields: &Value) -> String {
    let mut timestamp = String::new();
    // Writing to a string cannot fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
    let line = Line { timestamp, level: level.as_str(), message, fields, target: OWN_TARGET };
    serde_json::to_string(&line).unwrap_or_default()
}

/// Writes to standard error why the node ends.
pub fn report_failure(reason: &str) {
    report("the node failed", &json!({ "reason": reason }));
}

/// From now on, a panic is one line on standard error.
pub fn report_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let backtrace = Backtrace::capture();
        let is_captured = backtrace.status() == BacktraceStatus::Captured;
        let fields = json!({
            "reason": panic.payload_as_str().unwrap_or("unknown"),
            "thread": std::thread::current().name(),
            "location": panic.location().map(ToString::to_string),
            "backtrace": is_captured.then(|| backtrace.to_string()),
        });
        report("a thread panicked", &fields);
    }));
}

/// Replaces each report of a failure or panic in `output` by its reason, for people.
pub(crate) fn readable(output: &str) -> String {
    #[derive(Deserialize)]
    struct Report {
        reason: String,
    }
    let reason = |line: &str| {
        serde_json::from_str(line).map_or_else(|_| line.to_owned(), |Report { reason }| reason)
    };
    output.lines().map(reason).collect::<Vec<_>>().join("\n")
}

fn report(message: &str, fields: &Value) {
    // One write, since other threads may log to the same file. If standard error is closed, the exit code must do.
    let _ = io::stderr().write_all((line(Level::ERROR, message, fields) + "\n").as_bytes());
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Set in the process that panics, since its hook would also apply to other tests.
    const INSIDE: &str = "KVS_TEST_PANIC";

    #[test]
    fn a_panic_is_one_line_of_json_that_can_be_made_readable() {
        if std::env::var_os(INSIDE).is_some() {
            report_panics();
            panic!("first\nsecond");
        }
        let test = std::thread::current().name().unwrap().to_owned();
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([&test, "--exact", "--nocapture"]).env(INSIDE, "1").env("RUST_BACKTRACE", "1");
        let errors = String::from_utf8(command.output().unwrap().stderr).unwrap();
        let line: Value = serde_json::from_str(&errors).unwrap();
        assert_eq!(line["level"], "ERROR");
        assert!(line["location"].as_str().unwrap().contains("json.rs"), "{line}");
        assert!(line["backtrace"].is_string(), "{line}");
        assert_eq!(readable(&format!("{errors}other")), "first\nsecond\nother");
    }
}
