//! Earlier times on the command line, and what a node cannot know of them.

use std::str::FromStr;
use std::time::Duration;

use jiff::{Span, SpanRelativeTo, Timestamp};
use kvs_client::{
    Client, ErrorCode, RollbackAction, RollbackItem, RollbackOptions, RollbackPage, RollbackTarget,
};
use kvs_system::time::{Clock as _, SystemClock};

use crate::{CommandResult, Failure, format, output};

/// Smaller numbers are seconds, as `date +%s` prints them. As milliseconds, they would be before 1974.
const LEAST_MILLIS: u64 = 100_000_000_000;
/// Even smaller ones are rather a duration without its unit, or a date.
const LEAST_SECONDS: u64 = 1_000_000_000;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A time in Unix milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Time(pub(crate) u64);

impl FromStr for Time {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse(text.trim(), SystemClock.now().0).map(Self).ok_or(
            "write a time as '10m ago', as 2026-01-31T12:00:00Z or with another offset such as +01:00, or in \
             Unix seconds or milliseconds",
        )
    }
}

fn parse(text: &str, now: u64) -> Option<u64> {
    match text.parse() {
        Ok(millis @ LEAST_MILLIS..) => Some(millis),
        Ok(seconds @ LEAST_SECONDS..) => Some(seconds * 1_000),
        _ if text.ends_with("ago") => {
            let span = text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours());
            now.checked_add_signed(span.ok()?.as_millis().try_into().ok()?)
        }
        _ => text.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok(),
    }
}

/// Requests all pages of a rollback or its preview, and sets `until` in the options. Returns the last page, without items.
pub(crate) async fn each_difference(
    client: &Client,
    prefix: &str,
    options: &mut RollbackOptions,
    mut visit: impl AsyncFnMut(RollbackItem) -> CommandResult,
) -> Result<RollbackPage, Failure> {
    let mut has_waited = false;
    loop {
        let result = client.rollback(prefix, options).await;
        if let Err(error) = &result
            && let Some(problem) = error.problem()
            && let ErrorCode::TooManyRequests | ErrorCode::BackupUnpacking | ErrorCode::QueueFull =
                problem.code()
        {
            if !std::mem::replace(&mut has_waited, true) {
                output::notice(format_args!(
                    "waiting for the node: {}",
                    problem.title.to_lowercase()
                ));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
            continue;
        }
        let mut page = result?;
        (options.until, options.after) = (Some(page.until), page.next.take());
        for item in std::mem::take(&mut page.items) {
            visit(item).await?;
        }
        if options.after.is_none() {
            return Ok(page);
        }
    }
}

/// Visits the keys of a prefix that were different at a time. Names those that the node cannot know, and then fails.
pub(crate) async fn each_known_difference(
    client: &Client,
    prefix: &str,
    Time(at): Time,
    mut visit: impl AsyncFnMut(&str) -> CommandResult,
) -> CommandResult {
    let mut unknown = 0;
    let mut options = RollbackOptions::preview(RollbackTarget::Time(at));
    let visiting = each_difference(client, prefix, &mut options, async |item| {
        if item.action != RollbackAction::Unknown {
            return visit(&item.key).await;
        }
        unknown += 1;
        output::notice(format_args!("left out {}", item.key));
        Ok(())
    });
    let warning = visiting.await?.warning;
    let keys = format::counted(unknown, "key");
    let of_keys = (unknown > 0)
        .then(|| format!("the node does not know what {keys} had at {}", format::utc(at)));
    warning.or(of_keys).map_or(Ok(()), |reason| Err(Failure::new(reason)))
}

/// Lets `read` list a prefix as it was at a time, or as it is. Fails afterwards if keys were left out.
pub(crate) async fn read_at(
    client: &Client,
    prefix: &str,
    at: Option<Time>,
    read: impl AsyncFnOnce(&Client) -> CommandResult,
) -> CommandResult {
    let Some(at) = at else { return read(client).await };
    read(&client.known_at(at.0)).await?;
    each_known_difference(client, prefix.trim_end_matches('/'), at, async |_| Ok(())).await
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW: u64 = 1_769_860_800_000;

    #[test]
    fn times_are_read_as_people_type_them() {
        for text in [
            "90m ago",
            "1h30m ago",
            "90 minutes ago",
            "1.5h ago",
            "2026-01-31T10:30:00Z",
            "2026-01-31 11:30+01:00",
            "1769855400",
            "1769855400000",
        ] {
            assert_eq!(parse(text, NOW), Some(NOW - 5_400_000), "{text}");
        }
        assert_eq!(parse("7d ago", NOW), Some(NOW - 7 * 86_400_000));
        for text in [
            "",
            "10",
            "20260131",
            "10m",
            "ago",
            "-10m ago",
            "2026-01-31 10:30",
            "1 month ago",
            "99999d ago",
        ] {
            assert_eq!(parse(text, NOW), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_printed_time_reads_back(millis in 0..100 * NOW) {
            prop_assert_eq!(parse(&format::utc(millis), NOW), Some(millis));
        }

        #[test]
        fn no_time_ago_is_in_the_future(text in "[-+P]?([0-9.]{1,20} ?[a-z]{0,2}){1,3} ago") {
            prop_assert!(parse(&text, NOW).is_none_or(|time| time <= NOW));
        }
    }
}
