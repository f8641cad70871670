//! Reads a source in a thread of its own, and groups its records into batches. The node writes one batch while the next
//! is parsed.

use std::collections::{BTreeMap, HashSet};
use std::hash::BuildHasher as _;
use std::mem;

use kvs_formats::import::{Expiry, KeyWrite, Record};
use kvs_system::text::escaped;
use tokio::sync::{mpsc, oneshot};

use super::files::Step;
use super::source::{Progress, Source};
use crate::{Failure, format};

/// Limits of a batch, below the default limits of a node.
const BATCH_KEYS: usize = 500;
const BATCH_BYTES: usize = 4 << 20;
/// Nothing is read ahead of a record that is larger than this. Otherwise four of them would be in memory at once.
const LARGE_BYTES: usize = 4 * BATCH_BYTES;

/// The most keys whose hashes are kept to notice a repetition, in about 9 MiB. For later keys, the journal shows one if the
/// import has written the first entry.
const MAX_SEEN: usize = 900_000;

#[derive(Debug)]
pub(super) struct QueuedRecord {
    /// Where the record begins in the file.
    pub(super) line: u64,
    pub(super) record: Record,
    /// Whether an earlier record has the same key.
    pub(super) is_repeated: bool,
}

/// Records of different keys.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) records: Vec<QueuedRecord>,
    /// Whether the batch before it has one of its keys too.
    pub(super) repeats_keys: bool,
    /// The reader waits until this is dropped.
    pub(super) pause: Option<oneshot::Sender<()>>,
}

/// What a source has beside records.
#[derive(Debug, Default)]
pub(super) struct Skipped {
    pub(super) invalid: u64,
    /// The numbers of entries that have no meaning here, by kind.
    pub(super) left_out: BTreeMap<&'static str, u64>,
}

/// The batches of a source, in its order.
pub(super) struct Batches {
    batches: mpsc::Receiver<Batch>,
    skipped: oneshot::Receiver<Skipped>,
}

impl Batches {
    /// Opens a source and begins to read it.
    pub(super) async fn start(
        open: impl FnOnce() -> Result<Source, Failure> + Send + 'static,
    ) -> Result<(Self, Progress), Failure> {
        let (send_opened, opened) = oneshot::channel();
        let (send_batch, batches) = mpsc::channel(1);
        let (send_skipped, skipped) = oneshot::channel();
        // Nobody waits for the thread: after an error, it may be blocked by its input.
        std::thread::Builder::new().name("kvs-import".into()).spawn(move || match open() {
            Err(failure) => drop(send_opened.send(Err(failure))),
            Ok(source) => {
                drop(send_opened.send(Ok(source.progress.clone())));
                if let Some(skipped) = read(source, Grouper::new(send_batch)) {
                    drop(send_skipped.send(skipped));
                }
            }
        })?;
        let progress = opened.await.map_err(|_panic| ended_early())??;
        Ok((Self { batches, skipped }, progress))
    }

    pub(super) async fn next(&mut self) -> Option<Batch> {
        self.batches.recv().await
    }

    /// Follows the last batch.
    pub(super) async fn skipped(self) -> Result<Skipped, Failure> {
        self.skipped.await.map_err(|_panic| ended_early())
    }
}

fn ended_early() -> Failure {
    Failure::new("the input was not read to its end, see above")
}

/// Returns `None` if nobody takes the batches any more.
fn read(mut source: Source, mut grouper: Grouper) -> Option<Skipped> {
    let (mut skipped, mut warned_of_seconds) = (Skipped::default(), false);
    let mut seen = HashSet::<u64>::new();
    loop {
        match source.next() {
            Ok(None) => break,
            Ok(Some(Step::Entry(KeyWrite { line, record, length }))) => {
                if let Expiry::At { millis, from_seconds: true } = record.expiry
                    && !mem::replace(&mut warned_of_seconds, true)
                {
                    let time = format::utc(millis);
                    let reading = format!("`expires` is taken as seconds, until {time}");
                    source.progress.report(&format!("line {line}: {reading}"));
                }
                let hash = seen.hasher().hash_one(&record.key);
                let is_repeated =
                    if seen.len() < MAX_SEEN { !seen.insert(hash) } else { seen.contains(&hash) };
                grouper.add(QueuedRecord { line, record, is_repeated }, length)?;
            }
            Ok(Some(Step::LeftOut { name, kind })) => {
                let count = skipped.left_out.entry(kind).or_insert(0);
                *count += 1;
                if *count == 1 {
                    source.progress.report(&format!("left out: {} ({kind})", escaped(&name)));
                }
            }
            Ok(Some(Step::Note(message))) => source.progress.report_entry(&message),
            Ok(Some(Step::Invalid(message))) => {
                source.progress.report_entry(&message);
                skipped.invalid += 1;
            }
            Err(message) => {
                source.progress.report(&message);
                skipped.invalid += 1;
                break;
            }
        }
    }
    grouper.send()?;
    Some(skipped)
}

/// The batch that is being filled.
struct Grouper {
    batch: Batch,
    bytes: usize,
    keys: HashSet<String>,
    previous_keys: HashSet<String>,
    batches: mpsc::Sender<Batch>,
}

impl Grouper {
    fn new(batches: mpsc::Sender<Batch>) -> Self {
        let (keys, previous_keys) = Default::default();
        Self { batch: Batch::default(), bytes: 0, keys, previous_keys, batches }
    }

    fn add(&mut self, queued: QueuedRecord, bytes: usize) -> Option<()> {
        let key = &queued.record.key;
        if self.keys.contains(key) || self.bytes + bytes > BATCH_BYTES {
            self.send()?;
        }
        self.bytes += bytes;
        self.batch.repeats_keys |= self.previous_keys.contains(key);
        self.keys.insert(key.clone());
        self.batch.records.push(queued);
        if bytes > LARGE_BYTES {
            let (pause, resumed) = oneshot::channel();
            self.batch.pause = Some(pause);
            self.send()?;
            let _dropped = resumed.blocking_recv();
        }
        if self.batch.records.len() == BATCH_KEYS { self.send() } else { Some(()) }
    }

    /// Blocks while an earlier batch waits to be taken.
    fn send(&mut self) -> Option<()> {
        if self.batch.records.is_empty() {
            return Some(());
        }
        mem::swap(&mut self.keys, &mut self.previous_keys);
        self.keys.clear();
        self.bytes = 0;
        self.batches.blocking_send(mem::take(&mut self.batch)).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_read_ahead_of_a_large_record() {
        let (sender, mut batches) = mpsc::channel(1);
        let reader = std::thread::spawn(move || {
            let mut grouper = Grouper::new(sender);
            for bytes in [1, LARGE_BYTES + 1, 1] {
                let record = Record::parse(r#"{"key":"a","data":1}"#).unwrap();
                grouper.add(QueuedRecord { line: 1, record, is_repeated: false }, bytes)?;
            }
            grouper.send()
        });
        for is_large in [false, true, false] {
            let batch = batches.blocking_recv().unwrap();
            let waits = batch.pause.as_ref().is_some_and(|pause| !pause.is_closed());
            assert_eq!(waits && batches.is_empty(), is_large);
        }
        assert_eq!(reader.join().unwrap(), Some(()));
    }
}
