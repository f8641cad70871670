//! How long requests are repeated. `object_store` repeats each for some seconds, which is the most that a command or a
//! list can wait. A transfer may have taken hours, so its parts are requested again, with new credentials and
//! signatures, until the server responds.

use std::error::Error as _;
use std::iter::successors;
use std::time::Duration;

use object_store::client::{HttpError, HttpErrorKind};
use object_store::{Error, RetryConfig};

use super::transport::TransportError;

/// Total time that a transfer waits for a busy or unreachable server.
const MAX_WAIT: Duration = Duration::from_hours(1);
/// The first and the longest pause between attempts. Each is twice as long as the one before.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_mins(1));

/// For a single request: about 3 s if the server responds at once, and at most a minute.
pub(super) fn of_request() -> RetryConfig {
    RetryConfig { max_retries: 10, retry_timeout: Duration::from_mins(1), ..RetryConfig::default() }
}

/// Whether anything was transferred yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// Not yet. If no connection can be made, the address may be wrong.
    Start,
    Transfer,
}

/// Repeats a part of a transfer until it succeeds, is refused, or an hour has passed.
pub(super) async fn with_retries<T, F: Future<Output = Result<T, Error>>>(
    phase: Phase,
    attempt: impl Fn() -> F,
) -> Result<T, Error> {
    repeat(phase, pauses(), attempt).await
}

fn pauses() -> impl Iterator<Item = Duration> {
    let pauses = successors(Some(PAUSES.0), |pause| Some((*pause * 2).min(PAUSES.1)));
    pauses.scan(Duration::ZERO, |waited, pause| {
        *waited += pause;
        (*waited <= MAX_WAIT).then_some(pause)
    })
}

async fn repeat<T, F: Future<Output = Result<T, Error>>>(
    phase: Phase,
    mut pauses: impl Iterator<Item = Duration>,
    attempt: impl Fn() -> F,
) -> Result<T, Error> {
    loop {
        let error = match attempt().await {
            Err(error) if is_transient(&error, phase) => error,
            done => return done,
        };
        let Some(pause) = pauses.next() else { return Err(error) };
        tracing::warn!(%error, ?pause, "a transfer to or from S3 was interrupted, and continues");
        tokio::time::sleep(pause).await;
    }
}

/// Whether another attempt may succeed. The transport reports such errors, but no refusals.
fn is_transient(error: &Error, phase: Phase) -> bool {
    let causes = || successors(error.source(), |error| (*error).source());
    // A server that has worked may have a wrong certificate only for a while.
    if causes().any(|cause| matches!(cause.downcast_ref(), Some(TransportError::Tls { .. }))) {
        return phase == Phase::Transfer;
    }
    let transport = causes().find_map(|cause| cause.downcast_ref::<HttpError>());
    match transport.map(HttpError::kind) {
        None | Some(HttpErrorKind::Unknown | HttpErrorKind::Decode) => false,
        Some(HttpErrorKind::Connect) => phase == Phase::Transfer,
        Some(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use std::iter::repeat_n;
    use std::sync::atomic::{AtomicU32, Ordering};

    use kvs_client::transport::TlsFault;

    use super::*;

    fn error(source: impl std::error::Error + Send + Sync + 'static) -> Error {
        Error::Generic { store: "S3", source: Box::new(source) }
    }

    fn interrupted(kind: HttpErrorKind) -> Error {
        error(HttpError::new(kind, std::io::Error::other("gone")))
    }

    /// Returns the number of attempts for a request that fails `failures` times, and whether it succeeds in the end.
    async fn attempts(phase: Phase, failures: u32, error: impl Fn() -> Error) -> (u32, bool) {
        let count = AtomicU32::new(0);
        let done = repeat(phase, repeat_n(Duration::ZERO, 5), || async {
            let before = count.fetch_add(1, Ordering::Relaxed);
            if before < failures { Err(error()) } else { Ok(()) }
        });
        let done = done.await.is_ok();
        (count.load(Ordering::Relaxed), done)
    }

    #[test]
    fn an_outage_of_an_hour_is_waited_for() {
        let first: Vec<u64> = pauses().take(8).map(|pause| pause.as_secs()).collect();
        assert_eq!(first, [1, 2, 4, 8, 16, 32, 60, 60]);
        let all: Duration = pauses().sum();
        assert!(all <= MAX_WAIT && all + PAUSES.1 > MAX_WAIT, "{all:?}");
    }

    #[tokio::test]
    async fn transient_errors_are_retried_until_the_pauses_end() {
        let busy = || interrupted(HttpErrorKind::Request);
        for phase in [Phase::Start, Phase::Transfer] {
            assert_eq!(attempts(phase, 5, busy).await, (6, true));
            assert_eq!(attempts(phase, 6, busy).await, (6, false));
        }
    }

    #[tokio::test]
    async fn a_refusal_is_not_retried() {
        let refused = || error(std::io::Error::other("AccessDenied"));
        assert_eq!(attempts(Phase::Transfer, 1, refused).await, (1, false));
        let unsendable = || interrupted(HttpErrorKind::Unknown);
        assert_eq!(attempts(Phase::Transfer, 1, unsendable).await, (1, false));
    }

    #[tokio::test]
    async fn a_server_that_was_never_reached_is_not_waited_for() {
        let unreachable = || interrupted(HttpErrorKind::Connect);
        assert_eq!(attempts(Phase::Start, 1, unreachable).await, (1, false));
        assert_eq!(attempts(Phase::Transfer, 1, unreachable).await, (2, true));
    }

    #[tokio::test]
    async fn a_fault_of_tls_is_waited_for_only_during_a_transfer() {
        let fault =
            || TransportError::Tls { fault: TlsFault::ServerWithoutTls, remedy: String::new() };
        let untrusted = || error(HttpError::new(HttpErrorKind::Unknown, fault()));
        assert_eq!(attempts(Phase::Start, 1, untrusted).await, (1, false));
        assert_eq!(attempts(Phase::Transfer, 1, untrusted).await, (2, true));
    }
}
