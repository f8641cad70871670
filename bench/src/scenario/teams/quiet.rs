//! What a quiet team notices of a busy one.

use std::{fs, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use kvs_load::{
    number::float,
    schedule::{Pace, Window},
};
use rand::{Rng, SeedableRng, rngs::SmallRng};
use serde_json::json;
use tokio::{
    io::AsyncReadExt,
    time::{Instant, sleep, timeout},
};

use super::{
    BUSY, CONNECTIONS, LARGE, LISTED, QUIET, Team, all_rounds,
    crowd::{self, Crowd, EVENTS, JSON, LEAKERS},
    set_quota,
};
use crate::{
    cli::Options,
    console::note,
    load::{self, Load, SEED},
    number::{grouped, seconds},
    results::{Section, Unit},
    server::{Product, Server, retry},
    target::Endpoint,
};

/// Number of small values of a team.
const KEYS: u64 = 100;

/// Reads per second of the quiet team, and also its writes.
const QUIET_RATE: f64 = 20.0;

/// The p99 of the quiet team may be this multiple of the ordinary one, and always this many microseconds.
const ALLOWED_FACTOR: f64 = 5.0;
const ALWAYS_ALLOWED: f64 = 5_000.0;

/// Requests per second of an ordinary load, half of which are writes.
const ORDINARY_RATE: f64 = 2_000.0;

const METHODS: [&str; 2] = ["GET", "PUT"];

const LISTERS: u32 = 100;

/// How long the quiet team waits for a list or a new watch.
const TIMEOUT: Duration = Duration::from_secs(30);

/// What the busy team does.
#[derive(Clone, Copy, PartialEq)]
enum Activity {
    Ordinary,
    Writes { has_quota: bool },
    Lists,
    Leaks,
    Schema,
}

/// The first is the reference.
const ACTIVITIES: [(&str, Activity); 6] = [
    ("Ordinary load", Activity::Ordinary),
    ("Endless writes with a quota", Activity::Writes { has_quota: true }),
    ("Endless writes without a quota", Activity::Writes { has_quota: false }),
    ("Large lists", Activity::Lists),
    ("Leaked watches", Activity::Leaks),
    ("Costly schema", Activity::Schema),
];

/// What both teams got during one activity.
struct Outcome {
    /// The p99 of the quiet team's reads and of its writes, in microseconds.
    p99: [f64; 2],
    slowest_list_or_watch: Duration,
    failed: u64,
    busy_successes: u32,
}

pub async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    // By default, each p99 then has 500 samples.
    let length = Duration::from_secs(all_rounds(options).as_secs() * 5 / 3);
    let method = format!(
        "A quiet team sends {QUIET_RATE} reads and {QUIET_RATE} writes per second, and about twice a \
         second it lists its {KEYS} keys and opens a watch. A busy team puts each load on a new node \
         for {}, and repeats requests that are refused. Its ordinary load is {} small \
         requests per second, half of them writes. Its endless writes have 100 kB, use \
         {CONNECTIONS} connections, and are kept as history, with or without a quota of 256 MiB. Its \
         lists have 15 MB and use {} connections. It leaks watches from {LEAKERS} addresses. Its \
         schema takes a million comparisons for each value. A p99 of the quiet team comes from {} \
         requests, so a single flush at which the disk stalls can decide the p99 of writes. Its \
         target is {ALLOWED_FACTOR} times that beside the ordinary load or {} ms, \
         whichever is more.",
        seconds(length),
        grouped(ORDINARY_RATE),
        options.readers.min(LISTERS),
        grouped(QUIET_RATE * length.as_secs_f64()),
        ALWAYS_ALLOWED / 1_000.0,
    );
    let mut section = Section::new("A quiet team beside a busy one", method).in_manual();
    let mut outcomes: Vec<Vec<Outcome>> = builds.iter().map(|_| Vec::new()).collect();
    for (name, activity) in ACTIVITIES {
        for (&build, outcomes) in builds.iter().zip(&mut outcomes) {
            let node = Server::start(build, options).await?;
            let outcome = activity.observe(name, &node, options, length).await?;
            for (method, p99) in METHODS.into_iter().zip(outcome.p99) {
                section.add(build, format!("{name}: {method} p99"), Unit::Microseconds, p99);
            }
            if !matches!(activity, Activity::Ordinary | Activity::Leaks) {
                let name = format!("{name}: successful requests of the busy team");
                section.add(build, name, Unit::Count, f64::from(outcome.busy_successes));
            }
            outcomes.push(outcome);
        }
    }
    for (&build, outcomes) in builds.iter().zip(&outcomes) {
        for (place, method) in METHODS.into_iter().enumerate() {
            let highest = outcomes.iter().map(|outcome| outcome.p99[place]).fold(0.0, f64::max);
            let name = format!("Highest {method} p99, relative to its target");
            section.add(build, name, Unit::Times, highest / target(outcomes[0].p99[place]));
        }
        let slowest = outcomes.iter().map(|outcome| outcome.slowest_list_or_watch).max();
        let slowest = slowest.map(|time| 1e6 * time.as_secs_f64());
        section.add(build, "Slowest list or watch of the quiet team", Unit::Microseconds, slowest);
        let failed = float(outcomes.iter().map(|outcome| outcome.failed).sum());
        section.add(build, "Failed requests of the quiet team", Unit::Count, failed);
    }
    Ok(section)
}

/// The highest p99 that is allowed, for this one beside the ordinary load.
fn target(ordinary: f64) -> f64 {
    (ALLOWED_FACTOR * ordinary).max(ALWAYS_ALLOWED)
}

impl Activity {
    async fn observe(
        self,
        name: &str,
        node: &Server,
        options: &Options,
        length: Duration,
    ) -> Result<Outcome> {
        let steady = |team: &Team<'_>, reads, rate| Load {
            pace: Pace::Open(rate),
            window: Window { warmup: Duration::ZERO, length },
            threads: 1,
            ..team.load(options, KEYS, reads)
        };
        let (quiet, busy) = (Team::create(node, QUIET).await?, Team::create(node, BUSY).await?);
        quiet.fill(KEYS).await?;
        let crowd = self.start(&busy, options).await?;
        let ordinary = async {
            if self == Self::Ordinary {
                load::run(&steady(&busy, 50, ORDINARY_RATE)).await?;
            }
            anyhow::Ok(())
        };
        // Reads have their own connections, so that they do not wait for writes in the client.
        let [reads, writes] = [100, 0].map(|reads| steady(&quiet, reads, QUIET_RATE));
        let (reads, writes, (mut failed, mut longest), ordinary) = tokio::join!(
            kvs_load::run(&reads),
            kvs_load::run(&writes),
            list_and_watch(quiet.endpoint, length),
            ordinary,
        );
        ordinary?;
        if self == Self::Leaks && options.watchers.is_none() {
            // On a slow machine, the leak has not yet reached the limit.
            let refused = async || crowd.was_refused().then_some(()).context("none was refused");
            retry("leaked watches reach a limit", Duration::from_mins(2), refused).await?;
            let (more, time) = list_and_watch(quiet.endpoint, Duration::from_secs(1)).await;
            (failed, longest) = (failed + more, longest.max(time));
        }
        let busy_successes = crowd.stop(name).await?.successes();
        let mut p99 = [0.0; 2];
        for ((method, figures), p99) in METHODS.into_iter().zip([reads?, writes?]).zip(&mut p99) {
            failed += figures.errors + figures.given_up;
            if let Some(error) = figures.first_error {
                note(&format!("  a {method} of the quiet team failed: {error}"));
            }
            let latency = figures.reads.or(figures.writes);
            *p99 = latency.with_context(|| format!("{name}: every {method} failed"))?.p99;
        }
        Ok(Outcome { p99, slowest_list_or_watch: longest, failed, busy_successes })
    }

    /// Prepares the node, and starts the careless clients, of which an ordinary load has none.
    async fn start(self, team: &Team<'_>, options: &Options) -> Result<Crowd> {
        let Team { node, endpoint, .. } = *team;
        Ok(match self {
            Self::Ordinary => {
                team.fill(KEYS).await?;
                Crowd::default()
            }
            Self::Writes { has_quota } => {
                node.command(&["retention", "set", BUSY, "7d", "--yes"]).await?;
                if has_quota {
                    set_quota(node, BUSY, &json!({ "max_bytes": 256 << 20 })).await?;
                }
                let mut random = vec![0; 640 * LARGE];
                SmallRng::seed_from_u64(SEED).fill_bytes(&mut random);
                let values = random.chunks(LARGE).map(Bytes::copy_from_slice).collect();
                Crowd::writers(endpoint, "application/octet-stream", &values)
            }
            Self::Lists => {
                team.fill_with_large_values(LISTED).await?;
                Crowd::readers(
                    endpoint,
                    options.readers.min(LISTERS),
                    &format!("/kv/{BUSY}/_tree"),
                    JSON,
                    None,
                )
            }
            Self::Leaks => Crowd::leakers(endpoint, options.watchers.unwrap_or(u32::MAX)),
            Self::Schema => {
                let rules: Vec<_> =
                    (1..=4_000).map(|number| json!({ "not": { "const": -number } })).collect();
                let file = tempfile::NamedTempFile::new()?;
                fs::write(&file, json!({ "items": { "allOf": rules } }).to_string())?;
                node.command(&["schema", "set", BUSY, &file.path().to_string_lossy()]).await?;
                let values = (0..100).map(|item| json!(vec![item; 250]).to_string().into());
                Crowd::writers(endpoint, JSON, &values.collect())
            }
        })
    }
}

/// Lists and watches in turn, over new connections. Returns the number of failures, and the longest time.
async fn list_and_watch(team: Endpoint, length: Duration) -> (u64, Duration) {
    let (end, mut failed, mut longest) = (Instant::now() + length, 0, Duration::ZERO);
    // The watches stay open, so that none gets the place that the previous one has just left.
    let mut sockets = Vec::new();
    let requests = [("_tree", JSON), ("_changes", EVENTS)].into_iter().cycle();
    for (route, accept) in requests.take_while(|_| Instant::now() < end) {
        let request = async {
            // No client of the busy team has this address.
            let (status, mut socket) =
                crowd::get(team, LISTERS, &format!("/kv/{QUIET}/{route}"), accept).await?;
            ensure!(status.is_success(), "answered {status}");
            if accept == EVENTS {
                sockets.push(socket);
            } else {
                socket.read_to_end(&mut Vec::new()).await?;
            }
            Ok(())
        };
        let start = Instant::now();
        if let Err(error) = timeout(TIMEOUT, request).await.context("no response").flatten() {
            note(&format!("  a request of the quiet team for {route} failed: {error}"));
            failed += 1;
        }
        longest = longest.max(start.elapsed());
        sleep(Duration::from_millis(250)).await;
    }
    (failed, longest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::number::latency;

    #[test]
    fn the_target_is_five_times_the_ordinary_latency_but_at_least_five_milliseconds() {
        assert_eq!([300.0, 2_300.0].map(target).map(latency), ["5.00 ms", "11.50 ms"]);
    }
}
