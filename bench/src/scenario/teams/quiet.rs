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
    number::grouped,
    results::{Section, Unit},
    server::{Product, Server, retry},
    target::Endpoint,
};

/// Number of small values of a team.
const KEYS: u64 = 100;

/// Reads per second of the quiet team, and also its writes.
const QUIET_RATE: f64 = 200.0;

/// Requests per second of an ordinary load, half of which are writes.
const ORDINARY_RATE: f64 = 2_000.0;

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

pub async fn measure(options: &Options) -> Result<Section> {
    let window = Window { warmup: Duration::ZERO, length: all_rounds(options) };
    let method = format!(
        "A quiet team sends {QUIET_RATE} reads and {QUIET_RATE} writes per second. About twice a second, it \
         lists its {KEYS} keys and opens a watch. A busy team does each of the following for {:?} \
         on a new node. It sends an ordinary load of {} small requests per second, half of them \
         writes. It writes 100 kB of random bytes over {CONNECTIONS} connections under a retention \
         period, with and without a quota of 256 MiB. It lists 15 MB over {} connections. It leaks \
         watches from {LEAKERS} addresses. It writes over {CONNECTIONS} connections against a schema that \
         takes a million comparisons for each value. It repeats requests that are refused. No \
         request of the quiet team should fail, and no ratio should exceed 5.",
        window.length,
        grouped(ORDINARY_RATE),
        options.readers.min(LISTERS),
    );
    let mut section = Section::new("A quiet team beside a busy one", method);
    let steady = |team: &Team<'_>, reads, rate| Load {
        pace: Pace::Open(rate),
        window,
        threads: 1,
        ..team.load(options, KEYS, reads)
    };
    let mut references = [None; 2];
    for (name, activity) in ACTIVITIES {
        let node = Server::start(Product::Kvs, options).await?;
        let (quiet, busy) = (Team::create(&node, QUIET).await?, Team::create(&node, BUSY).await?);
        quiet.fill(KEYS).await?;
        let crowd = activity.start(&busy, options).await?;
        let ordinary = async {
            if activity == Activity::Ordinary {
                load::run(&steady(&busy, 50, ORDINARY_RATE)).await?;
            }
            anyhow::Ok(())
        };
        // Reads have their own connections, so that they do not wait for writes in the client.
        let [reads, writes] = [100, 0].map(|reads| steady(&quiet, reads, QUIET_RATE));
        let (reads, writes, (mut failed, mut longest), ordinary) = tokio::join!(
            kvs_load::run(&reads),
            kvs_load::run(&writes),
            list_and_watch(quiet.endpoint, window.length),
            ordinary,
        );
        ordinary?;
        if activity == Activity::Leaks && options.watchers.is_none() {
            // On a slow machine, the leak has not yet reached the limit.
            let refused = async || crowd.was_refused().then_some(()).context("none was refused");
            retry("leaked watches reach a limit", Duration::from_mins(2), refused).await?;
            let (more, time) = list_and_watch(quiet.endpoint, Duration::from_secs(1)).await;
            (failed, longest) = (failed + more, longest.max(time));
        }
        crowd.stop(&mut section, name).await?;
        let mut add = |what: &str, unit, value: Option<f64>| {
            section.add(Product::Kvs, format!("{name}: quiet team, {what}"), unit, value);
        };
        for ((method, figures), reference) in
            [("GET", reads?), ("PUT", writes?)].into_iter().zip(&mut references)
        {
            failed += figures.errors + figures.given_up;
            if let Some(error) = figures.first_error {
                note(&format!("  a {method} of the quiet team failed: {error}"));
            }
            let p99 = figures.reads.or(figures.writes).map(|latency| latency.p99);
            add(&format!("{method} p99"), Unit::Microseconds, p99);
            if let Some(reference) = *reference {
                add(
                    &format!("{method} p99 relative to the ordinary load"),
                    Unit::Times,
                    p99.map(|p99| p99 / reference),
                );
            } else {
                *reference = Some(p99.context("all requests failed beside the ordinary load")?);
            }
        }
        add("slowest list or new watch", Unit::Microseconds, Some(1e6 * longest.as_secs_f64()));
        add("failed requests", Unit::Count, Some(float(failed)));
    }
    Ok(section)
}

impl Activity {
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
