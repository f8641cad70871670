//! The length of the library's pauses.

use std::sync::LazyLock;
use std::time::Duration;

use super::settings::variable;

/// This is above 1 only in the conformance suite, whose README explains it.
static SPEEDUP: LazyLock<u32> = LazyLock::new(|| {
    let text: Option<String> = variable("KVS_CONFORMANCE_SPEEDUP");
    text.and_then(|text| text.parse().ok()).unwrap_or(1).max(1)
});

/// A limit for a response is no pause, since a busy machine needs all of it.
pub(super) fn paced(pause: Duration) -> Duration {
    pause / *SPEEDUP
}
