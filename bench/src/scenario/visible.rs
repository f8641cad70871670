//! Replication delay: from the acknowledgement of a write until it is on all nodes.

use std::{
    ops::Range,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use kvs_load::{
    Connection,
    latency::{Latency, Recording},
    number::float,
};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    cli::Options,
    cluster::{Acknowledged, Events, Writers, endpoints, three_nodes},
    load::PREFIX,
    number::grouped,
    results::{Section, Unit},
    server::{Product, Server, retry},
    target::{Endpoint, KvsConnection, TargetError},
};

/// Writes per second.
const RATE: f64 = 1_000.0;

/// Timeout until the last writes are on all nodes.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(10);

/// One in this many replicated keys is read.
const READ_ONE_OF: u64 = 50;

pub(super) async fn measure(options: &Options, builds: &[Product]) -> Result<Section> {
    let method = format!(
        "Clients write {} new keys per second, first to one node and then to all three. The delay \
         runs from the acknowledgement of a write until both other nodes have reported it to a \
         client that watches `_changes`. One in {READ_ONE_OF} keys is then read there, and must \
         exist. Between separate machines, add the latency of your network.",
        grouped(RATE)
    );
    let mut section = Section::new("Three nodes: time until a write is visible", method);
    for &build in builds {
        let nodes = three_nodes(Server::start(build, options).await?, options).await?;
        for round in 0..options.rounds {
            for (name, written) in [("Writes to one node", 1), ("Writes to all nodes", 3)] {
                let folder = format!("{PREFIX}/{round}/{written}");
                let turn = one_turn(options, &nodes, &nodes[..written], folder).await?;
                section.add_latency(build, &format!("{name}: delay"), turn.visible);
                let acknowledged = format!("{name}: time until the acknowledgement, p99");
                section.add(build, acknowledged, Unit::Microseconds, turn.acknowledged.p99);
                let rate = float(turn.visible.count) / turn.seconds;
                section.add(build, format!("{name}: rate reached"), Unit::PerSecond, rate);
            }
        }
    }
    Ok(section)
}

/// Latencies of one measurement.
struct Latencies {
    visible: Latency,
    acknowledged: Latency,
    seconds: f64,
}

/// Times of all writes, by their number.
type Board = Arc<Mutex<Vec<WriteTimes>>>;

#[derive(Debug, Clone, Copy, Default)]
struct WriteTimes {
    acknowledged: Option<(usize, Instant)>,
    events: [Option<Instant>; 3],
}

impl WriteTimes {
    /// From the acknowledgement until the last of the other nodes sent the event, if all have.
    fn delay(&self) -> Option<Duration> {
        let (by, at) = self.acknowledged?;
        let others = self.events.iter().enumerate().filter(|(node, _)| *node != by);
        let last =
            others.map(|(_, event)| *event).try_fold(at, |last, event| Some(last.max(event?)))?;
        Some(last.saturating_duration_since(at))
    }
}

async fn one_turn(
    options: &Options,
    nodes: &[Server; 3],
    written: &[Server],
    folder: String,
) -> Result<Latencies> {
    let board = Board::default();
    let mut watchers = watch_all(nodes, &folder, &board).await?;
    let noted = board.clone();
    let on_acknowledged = move |acknowledged: Acknowledged| {
        let Acknowledged { number, node, at } = acknowledged;
        edit(&noted, number, |times| times.acknowledged = Some((node, at)));
    };
    let key = move |number| key(&folder, number);
    let writers = Writers::start(&endpoints(written), RATE, key, on_acknowledged).await?;
    sleep(options.window().warmup).await;
    let (began, first) = (Instant::now(), len(&board));
    sleep(options.window().length).await;
    let (seconds, last) = (began.elapsed().as_secs_f64(), len(&board));
    let acknowledged = writers.stop().await?;
    let visible = arrived(&board, first..last, &mut watchers).await?;
    watchers.shutdown().await;
    Ok(Latencies { visible, acknowledged, seconds })
}

fn key(folder: &str, number: u64) -> String {
    format!("{folder}/{number:08}")
}

fn edit(board: &Board, number: u64, edit: impl FnOnce(&mut WriteTimes)) {
    let mut writes = board.lock().unwrap_or_else(PoisonError::into_inner);
    let place = usize::try_from(number).unwrap_or(0);
    if writes.len() <= place {
        writes.resize(place + 1, WriteTimes::default());
    }
    edit(&mut writes[place]);
}

fn len(board: &Board) -> usize {
    board.lock().unwrap_or_else(PoisonError::into_inner).len()
}

/// Delays of these writes, once they are on all nodes.
async fn arrived(board: &Board, counted: Range<usize>, watchers: &mut Watchers) -> Result<Latency> {
    let recording = retry("every write is on all nodes", REPLICATION_TIMEOUT, async || {
        let writes = &board.lock().unwrap_or_else(PoisonError::into_inner)[counted.clone()];
        let mut recording = Recording::new();
        for delay in writes.iter().filter_map(WriteTimes::delay) {
            recording.add(delay);
        }
        let missing = writes.len() as u64 - recording.count();
        ensure!(missing == 0, "{missing} are missing");
        Ok(recording)
    })
    .await;
    // A watcher ends only with an error, which would also explain missing writes.
    while let Some(ended) = watchers.try_join_next() {
        ended??;
    }
    recording?.figures().context("nothing was written")
}

type Watchers = JoinSet<Result<(), TargetError>>;

async fn watch_all(
    nodes: &[Server; 3],
    folder: &str,
    board: &Board,
) -> Result<Watchers, TargetError> {
    let mut watchers = JoinSet::new();
    for (place, endpoint) in endpoints(nodes).into_iter().enumerate() {
        let events = Events::below(folder, endpoint).await?;
        let (to_read, reading) = mpsc::unbounded_channel();
        watchers.spawn(watch(events, place, board.clone(), to_read));
        watchers.spawn(read_each(endpoint, folder.to_owned(), reading));
    }
    Ok(watchers)
}

async fn watch(
    mut events: Events,
    place: usize,
    board: Board,
    to_read: mpsc::UnboundedSender<u64>,
) -> Result<(), TargetError> {
    loop {
        let numbers = events.next().await?;
        let now = Instant::now();
        for number in numbers {
            edit(&board, number, |times| times.events[place] = Some(now));
            if number.is_multiple_of(READ_ONE_OF) {
                // The receiver is closed at the end of the measurement.
                to_read.send(number).ok();
            }
        }
    }
}

/// Reads keys whose events a node has sent; a missing key is an error.
async fn read_each(
    endpoint: Endpoint,
    folder: String,
    mut numbers: mpsc::UnboundedReceiver<u64>,
) -> Result<(), TargetError> {
    let mut connection = KvsConnection::connect(endpoint).await?;
    while let Some(number) = numbers.recv().await {
        connection.get(&key(&folder, number)).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_ends_with_the_last_event_of_the_other_nodes() {
        let at = Instant::now();
        let later = |millis| Some(at + Duration::from_millis(millis));
        let mut times =
            WriteTimes { acknowledged: Some((0, at)), events: [later(90), later(3), None] };
        assert_eq!(times.delay(), None);
        times.events[2] = later(7);
        assert_eq!(times.delay(), Some(Duration::from_millis(7)));
        times.events = [None, Some(at), Some(at)];
        assert_eq!(times.delay(), Some(Duration::ZERO));
    }
}
