//! Questions and progress bars, for a person at a terminal.

mod paste;

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

pub(crate) use self::paste::ask_secret;
pub use self::paste::invitation_input;
use crate::{CommandResult, Failure};

pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks a yes-or-no question. `None` if there is no terminal to ask on.
pub fn ask(question: &str) -> Option<bool> {
    if !can_ask() {
        return None;
    }
    write!(io::stderr().lock(), "{question} [y/N] ").ok()?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).ok()?;
    Some(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}

/// Requires the option `--yes`, or yes as the answer to `question`.
#[expect(clippy::disallowed_methods, reason = "its callers name the store")]
pub fn confirm(yes: bool, question: &str) -> CommandResult {
    if yes {
        return Ok(());
    }
    match ask(question) {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::new("nothing was changed")),
        None => Err(Failure::usage(format!("{question} Confirm with --yes; nothing was changed"))),
    }
}

const REFRESH_INTERVAL: Duration = Duration::from_millis(120);

/// Counts keys whose total is unknown.
pub(crate) fn key_counter() -> ProgressBar {
    progress_bar(None, "{spinner} {human_pos} keys, {elapsed}, {per_sec}")
}

/// Shows bytes of a total that is 0 until it is known.
pub fn byte_progress() -> ProgressBar {
    progress_bar(Some(0), "{wide_bar} {bytes} of {total_bytes}, {eta} left")
}

fn progress_bar(total: Option<u64>, template: &str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar.enable_steady_tick(REFRESH_INTERVAL);
    bar
}

/// Runs `work` on a thread of its own and shows its `progress`: bytes that are done, and their total.
pub fn show_progress<T: Send>(
    progress: impl Fn() -> (u64, u64),
    work: impl FnOnce() -> T + Send,
) -> T {
    let bar = byte_progress();
    let result = std::thread::scope(|scope| {
        let worker = scope.spawn(work);
        while !worker.is_finished() {
            let (done, total) = progress();
            bar.set_length(total);
            bar.set_position(done);
            std::thread::park_timeout(REFRESH_INTERVAL);
        }
        worker.join()
    });
    bar.finish_and_clear();
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
