//! What a roll call of many instances costs, and what they cost between roll calls.

use std::{collections::BTreeMap, process, time::Duration};

use anyhow::{Result, ensure};
use bytes::Bytes;
use hyper::{Method, StatusCode};
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use crate::{
    cli::Options,
    cluster::{endpoints, three_nodes},
    console::note,
    instances::{ANSWERS_AT_ONCE, INSTANCE, Instances, PLAIN_COPY},
    machine::busy_time,
    number::grouped,
    results::{Section, Unit},
    server::{Product, Server},
    target::HttpConnection,
    watchers::WATCHED,
};

const INSTANCES: u32 = 10_000;

/// The streams to compare with, ten on each node.
const PLAIN_COPIES: u32 = 30;

/// A stream sends its cursor after 15 idle seconds, so this time contains one such message of each stream.
const IDLE_SECONDS: u64 = 16;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Far longer than clients wait, so that a slow roll call is a result and not a failure.
const TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Deserialize)]
struct RollCall {
    id: String,
    complete: bool,
    users: BTreeMap<String, Counts>,
}

#[derive(Debug, Deserialize)]
struct Counts {
    running: u32,
}

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let count = options.watchers.unwrap_or(INSTANCES);
    let idle = Duration::from_secs(options.idle_seconds.unwrap_or(IDLE_SECONDS));
    let method = format!(
        "{} simulated instances of one user are spread over three nodes. Each has its own address \
         and a stream with `Prefer: {INSTANCE}`, and answers a roll call over a new connection. Up \
         to {} answers are under way at once. In each round, a roll call is followed by one change \
         of a key and {} s without any. Times run from the request for the roll call. The processor \
         time of a node is that of a round, minus that of a round without a roll call. Bytes are \
         those of HTTP in both directions, and are compared with those of {PLAIN_COPIES} streams \
         without the preference `instance`.",
        grouped(count.into()),
        grouped(ANSWERS_AT_ONCE.into()),
        idle.as_secs(),
    );
    let mut section = Section::new("Three nodes: a roll call", method);
    // The instances of two builds together would need too many open files.
    for &build in builds {
        let first = Server::start(build, options).await?;
        if build == Product::Baseline && !has_roll_calls(&first).await? {
            note("  The baseline has no roll calls.");
            continue;
        }
        let nodes = three_nodes(first, options).await?;
        let copies = Instances::connect(&endpoints(&nodes), PLAIN_COPIES, PLAIN_COPY).await?;
        let instances = Instances::connect(&endpoints(&nodes), count, INSTANCE).await?;
        Fleet { nodes, instances, copies, count, idle }.measure(options, &mut section).await?;
    }
    Ok(section)
}

/// Sends an empty answer, since a node still works for a minute after a roll call.
async fn has_roll_calls(node: &Server) -> Result<bool> {
    let mut connection = HttpConnection::to(node.endpoint()).await?;
    let response = connection.send(Method::POST, "/api/instances", Bytes::new()).await?;
    Ok(response.status() != StatusCode::NOT_FOUND)
}

struct Fleet {
    nodes: [Server; 3],
    instances: Instances,
    copies: Instances,
    count: u32,
    idle: Duration,
}

impl Fleet {
    async fn measure(&mut self, options: &Options, section: &mut Section) -> Result<()> {
        let (build, count) = (self.nodes[0].product, grouped(self.count.into()));
        self.wait_until_idle().await?;
        let before = self.busy_times()?;
        self.pause(0).await?;
        let without_call = self.busy_since(before)?;

        for round in 1..=options.rounds {
            let (before, own_before) = (self.busy_times()?, busy_time(process::id())?);
            let start = Instant::now();
            let complete = self.roll_call().await? - start;
            let answered = self.instances.wait_for_answers().await? - start;
            let own = busy_time(process::id())?.saturating_sub(own_before);
            let [of_instance, of_copy] = self.pause(round).await?;
            let busy = self.busy_since(before)?.into_iter().zip(without_call);
            let busiest = busy.map(|(with, without)| with.saturating_sub(without)).max();
            for (name, time) in [
                (&*format!("Time until the result has all {count} running"), complete),
                ("Time until the nodes have accepted the last answer", answered),
                ("Processor time of the busiest node, beyond idle", busiest.unwrap_or_default()),
                ("Processor time of the simulated instances", own),
            ] {
                section.add(build, name, Unit::Seconds, time.as_secs_f64());
            }
            let name = "Bytes of an instance between roll calls";
            section.add(build, name, Unit::Bytes, of_instance);
            let name = format!("{name}, relative to a stream without the preference");
            section.add(build, name, Unit::Times, of_instance / of_copy);
        }
        Ok(())
    }

    /// Returns the time at which the result was complete.
    async fn roll_call(&mut self) -> Result<Instant> {
        let mut caller = HttpConnection::to(self.nodes[0].endpoint()).await?;
        let (path, start) = (format!("/kv/{WATCHED}/_roll-calls"), Instant::now());
        let mut response = caller.succeed(Method::POST, &path, "{}".into()).await?;
        loop {
            let RollCall { id, complete, users } = serde_json::from_slice(&response)?;
            self.instances.check()?;
            if complete {
                let running: u32 = users.values().map(|user| user.running).sum();
                ensure!(running == self.count, "a complete roll call has {running} running");
                return Ok(Instant::now());
            }
            ensure!(start.elapsed() < TIMEOUT, "a roll call stays incomplete, with {users:?}");
            sleep(POLL_INTERVAL).await;
            response =
                caller.succeed(Method::GET, &format!("{path}?id={id}"), Bytes::new()).await?;
        }
    }

    /// The time between two roll calls. Returns the bytes of an instance and of a plain copy.
    ///
    /// The change restarts the idle timers of both kinds together. They would otherwise get their cursors at different
    /// times, and a cursor is longer soon after the writes of a roll call.
    async fn pause(&mut self, round: usize) -> Result<[f64; 2]> {
        self.instances.take_bytes();
        self.copies.take_bytes();
        let mut writer = HttpConnection::to(self.nodes[0].endpoint()).await?;
        let path = format!("/kv/{WATCHED}/key?acks=all");
        writer.succeed(Method::PUT, &path, round.to_string().into()).await?;
        self.wait_until_idle().await?;
        sleep(self.idle).await;
        self.wait_until_idle().await?;
        self.instances.check()?;
        self.copies.check()?;
        Ok([self.instances.take_bytes(), self.copies.take_bytes()])
    }

    async fn wait_until_idle(&self) -> Result<()> {
        let [first, second, third] = self.nodes.each_ref().map(Server::wait_until_idle);
        tokio::try_join!(first, second, third).map(drop)
    }

    fn busy_times(&self) -> Result<[Duration; 3]> {
        let [first, second, third] = self.nodes.each_ref().map(|node| busy_time(node.process()));
        Ok([first?, second?, third?])
    }

    fn busy_since(&self, before: [Duration; 3]) -> Result<[Duration; 3]> {
        let now = self.busy_times()?;
        Ok(std::array::from_fn(|place| now[place].saturating_sub(before[place])))
    }
}
