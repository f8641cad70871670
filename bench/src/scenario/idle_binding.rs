//! The traffic of a binding whose keys do not change.

use std::{fmt::Write, time::Duration};

use anyhow::{Context, Result, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use kvs_load::number::float_len;
use serde::Deserialize;
use tokio::{
    task::JoinSet,
    time::{Instant, timeout_at},
};

use super::subscribers::fill;
use crate::{
    cli::Options,
    number::{count, seconds},
    results::{Section, Unit},
    server::{Product, Server},
    stats::per_day,
    subscriber::Subscriber,
    target::Endpoint,
};

const MOST_KEYS: u64 = 10_000;

/// A multiple of the intervals of heartbeats and of cursors.
const SECONDS: u64 = 30;

/// The libraries check their keys after a random pause of 5 to 10 minutes.
const CHECK_INTERVAL: Duration = Duration::from_secs(450);

/// What follows `caught-up` within this time belongs to the load. No heartbeat is due at its end.
const END_OF_LOAD: Duration = Duration::from_millis(500);

/// The payload of a full packet on Ethernet, and the headers of IPv4 and of TCP with timestamps.
const PACKET_BYTES: usize = 1_448;
const HEADER_BYTES: usize = 52;

/// The packets that open and close a connection.
const CONNECTION_PACKETS: usize = 7;

/// Traffic in both directions.
#[derive(Debug, Clone, Copy, Default)]
struct Traffic {
    payload: usize,
    packets: usize,
}

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let most = options.keys.unwrap_or(MOST_KEYS);
    let length = Duration::from_secs(options.idle_seconds.unwrap_or(SECONDS));
    let method = format!(
        "A simulated binding sends the requests of the client libraries, without TLS. Its day is \
         calculated from {} of an idle stream, and from one check of its keys, which the \
         libraries repeat every {} minutes on average. The bytes are those of both directions. They \
         include an estimate of {HEADER_BYTES} bytes for the headers of each packet, and of its \
         acknowledgement.",
        seconds(length),
        CHECK_INTERVAL.as_secs_f64() / 60.0
    );
    let mut section = Section::new("An idle binding", method).in_manual();
    let mut cases = Vec::new();
    for keys in [most / 10, most] {
        for node in Server::start_each(builds, options).await? {
            fill(&node, keys).await?;
            node.wait_until_idle().await?;
            cases.push((node, keys));
        }
    }
    let bindings = cases.iter().enumerate().map(|(place, (node, keys))| {
        let observed = observe(node.endpoint(), *keys, length);
        async move { (place, observed.await) }
    });
    let mut outcomes = bindings.collect::<JoinSet<_>>().join_all().await;
    outcomes.sort_by_key(|(place, _)| *place);
    for ((node, keys), (_, outcome)) in cases.iter().zip(outcomes) {
        let (idle, check) = outcome?;
        let day = per_day(idle.bytes(), length) + per_day(check.bytes(), CHECK_INTERVAL);
        let name = |what| format!("{} keys: {what}", count(*keys));
        section.add(node.product, name("one check"), Unit::Bytes, check.bytes());
        section.add(node.product, name("a whole day"), Unit::Megabytes, day);
    }
    Ok(section)
}

/// Loads the keys, and returns the traffic of the idle stream during `length` and that of a check.
async fn observe(node: Endpoint, keys: u64, length: Duration) -> Result<(Traffic, Traffic)> {
    let (mut stream, mut response) = (Subscriber::connect(node, 0, "").await?, Vec::new());
    let values = stream.load(|bytes| response.extend(bytes)).await?;
    ensure!(values == keys, "the binding got {values} of {keys} values");
    read_for(&mut stream, END_OF_LOAD, |bytes| response.extend(bytes)).await?;
    let mut idle = Traffic::default();
    read_for(&mut stream, length, |bytes| {
        idle.add(bytes.len());
        response.extend(bytes);
    })
    .await?;
    drop(stream);

    let events = body_of(&String::from_utf8(response)?).context("the response is malformed")?;
    let cursor = events.lines().rev().find_map(|line| line.strip_prefix("id: "));
    let cursor = cursor.context("the stream has no cursor")?;
    let preferences = format!(", handling=strict, reload={cursor}, digest={}", digest_of(&events)?);
    let mut stream = Subscriber::connect(node, 0, &preferences).await?;
    let mut check = Traffic { payload: 0, packets: CONNECTION_PACKETS };
    check.add(stream.sent);
    stream.load(|bytes| check.add(bytes.len())).await?;
    read_for(&mut stream, END_OF_LOAD, |bytes| check.add(bytes.len())).await?;
    Ok((idle, check))
}

async fn read_for(
    stream: &mut Subscriber,
    length: Duration,
    mut take: impl FnMut(&[u8]),
) -> Result<()> {
    let end = Instant::now() + length;
    while let Ok(read) = timeout_at(end, stream.read(&mut take)).await {
        read?;
    }
    Ok(())
}

/// Joins the chunks of a response.
fn body_of(response: &str) -> Option<String> {
    let (mut rest, mut body) = (response.split_once("\r\n\r\n")?.1, String::new());
    while let Some((size, after)) = rest.split_once("\r\n") {
        let (chunk, after) = after.split_at_checked(usize::from_str_radix(size, 16).ok()?)?;
        body.push_str(chunk);
        rest = after.strip_prefix("\r\n")?;
    }
    Some(body)
}

/// The preference `digest` of a copy that has the values of these events.
fn digest_of(events: &str) -> Result<String> {
    #[derive(Deserialize)]
    struct Put {
        key: String,
        uuid: String,
        timestamp: u64,
    }
    let puts = events.split("\n\n").filter(|event| event.lines().any(|line| line == "event: put"));
    let data = puts.filter_map(|event| event.lines().find_map(|line| line.strip_prefix("data: ")));
    let mut puts = data.map(serde_json::from_str).collect::<Result<Vec<Put>, _>>()?;
    puts.sort_by(|one, other| one.key.split('/').cmp(other.key.split('/')));
    let (mut lines, mut hex) = (String::new(), String::new());
    for Put { key, uuid, timestamp } in puts {
        writeln!(lines, "{uuid} {timestamp} {key}")?;
    }
    for byte in digest(&SHA256, lines.as_bytes()).as_ref() {
        write!(hex, "{byte:02x}")?;
    }
    Ok(hex)
}

impl Traffic {
    /// Adds bytes that were sent together. Each of their packets gets an acknowledgement.
    fn add(&mut self, bytes: usize) {
        self.payload += bytes;
        self.packets += 2 * bytes.div_ceil(PACKET_BYTES);
    }

    fn bytes(self) -> f64 {
        float_len(self.payload + self.packets * HEADER_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_packet_and_its_acknowledgement_have_headers() {
        let mut traffic = Traffic::default();
        traffic.add(8);
        traffic.add(PACKET_BYTES + 1);
        assert_eq!(Unit::Bytes.format(traffic.bytes()), "1,769 B");
    }

    #[test]
    fn chunks_may_end_within_a_line() {
        let response = "HTTP/1.1 200 OK\r\n\r\nA\r\nevent: put\r\n2\r\n\n\n\r\n";
        assert_eq!(body_of(response).as_deref(), Some("event: put\n\n"));
        assert_eq!(body_of("HTTP/1.1 200 OK\r\n\r\nA\r\nshort"), None);
    }

    #[test]
    fn the_digest_is_that_of_the_protocol() {
        let put = r#"{"key":"shop/a","uuid":"00000000-0000-4000-8000-0000000000ab","timestamp":1767225600000}"#;
        let events =
            format!("id: 1\n\nevent: put\ndata: {put}\n\nevent: caught-up\ndata: {{}}\n\n");
        let expected = "3f2fb7bbe33e20030ec1f8ae7d79d17c291eaa3a97b1b1922b23d98c0079b523";
        assert_eq!(digest_of(&events).expect("they are valid"), expected);
    }
}
