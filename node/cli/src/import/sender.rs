//! Sends records in batches. Records that would change nothing are not written.
//!
//! The current values of a batch are read while the batch before it is written. Writes stay in the order of the file.

use std::collections::VecDeque;

use futures_util::future::try_join;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use kvs_client::{
    Absence, BatchItem, BatchOutcome, BatchResult, Client, ClientError, Condition, Problem,
    PutOptions, Value,
};
use kvs_formats::diagnostic::Diagnostic;
use kvs_formats::import::{Effect, Expiry, Record};
use kvs_system::text::escaped;
use kvs_system::time::{Clock as _, SystemClock};
use kvs_types::causes::with_root_cause;
use kvs_types::{Key, VersionId, flags};
use uuid::Uuid;

use super::Counts;
use super::batches::{Batch, Batches, QueuedRecord};
use super::default_ttl;
use super::journal::Journal;
use super::source::Progress;
use crate::difference::{self, Reveal, is_same};
use crate::format::MIN_TTL;
use crate::{CommandResult, Failure};

/// Values with flags that are written at the same time.
const CONCURRENT_WRITES: usize = 32;

/// What the keys of a batch have, if that was read already.
type Current = Option<Result<Vec<BatchResult>, ClientError>>;

#[derive(Debug)]
pub(super) struct Sender {
    counts: Counts,
    /// Whether a dry run could not ask the node about its writes.
    pub(super) is_unchecked: bool,
    pub(super) expiry_warning: Option<String>,
    client: Client,
    /// What would change, until it is printed.
    changes: Vec<String>,
    /// The smallest request with one value that was refused as too large.
    too_large: Option<(usize, Box<Problem>)>,
    journal: Journal,
    mode: Mode,
    progress: Progress,
}

#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of the command")]
pub(super) struct Mode {
    /// Reads and compares, and writes nothing.
    pub(super) dry_run: bool,
    /// Replaces what others have changed, too.
    pub(super) overwrite: bool,
    /// Keeps every value that a key has.
    pub(super) if_absent: bool,
    /// Rescue files of earlier releases are only recognised by their name.
    pub(super) is_rescue_file: bool,
    pub(super) prints_changes: bool,
    pub(super) reveal: Reveal,
}

impl Sender {
    pub(super) fn new(client: Client, journal: Journal, mode: Mode, progress: Progress) -> Self {
        let (counts, changes) = Default::default();
        Self {
            counts,
            is_unchecked: false,
            expiry_warning: None,
            client,
            changes,
            too_large: None,
            journal,
            mode,
            progress,
        }
    }

    pub(super) async fn send_all(&mut self, batches: &mut Batches) -> CommandResult {
        let client = self.client.clone();
        let mut ready = batches.next().await.map(|batch| (batch, None));
        while let Some((batch, current)) = ready {
            let next = async {
                let Some(next) = batches.next().await else {
                    return Ok(None);
                };
                // Later records of a key overwrite earlier ones, so those are written before it is read again.
                let current =
                    if next.repeats_keys { None } else { Some(read(&client, &next.records).await) };
                Ok(Some((next, current)))
            };
            ((), ready) = try_join(self.send_batch(batch, current), next).await?;
        }
        Ok(())
    }

    /// If the node refuses the batch as too large, sends its halves.
    async fn send_batch(&mut self, batch: Batch, mut current: Current) -> CommandResult {
        let Batch { records, pause, .. } = batch;
        let mut batches = VecDeque::from([records]);
        while let Some(mut batch) = batches.pop_front() {
            match self.send(&batch, current.take()).await {
                Ok(()) => {}
                Err(error) if is_too_large(&error) && batch.len() > 1 => {
                    let second = batch.split_off(batch.len() / 2);
                    batches.push_front(second);
                    batches.push_front(batch);
                }
                Err(error) if is_too_large(&error) => {
                    for queued in &batch {
                        self.add_error(queued, &error.to_string());
                    }
                }
                Err(error) => return Err(interrupted(&batch, &error)),
            }
        }
        drop(pause);
        self.progress.show(self.counts.total());
        self.progress.print(&std::mem::take(&mut self.changes))
    }

    /// Writes the records that differ from the current values, which it reads unless they are given.
    async fn send(&mut self, batch: &[QueuedRecord], current: Current) -> Result<(), ClientError> {
        let current = match current {
            Some(current) => current?,
            None => read(&self.client, batch).await?,
        };
        let mut counts = self.counts;
        let authors = self.authors(&current);
        let (mut writes, mut written, mut unconfirmed) = (Vec::new(), Vec::new(), Vec::new());
        for ((queued, current), author) in batch.iter().zip(&current).zip(authors) {
            let is_older = author != Author::Import && is_older(&queued.record, current);
            let is_rescued = self.mode.is_rescue_file || queued.record.effect != Effect::Write;
            match change(&queued.record, current, self.mode.overwrite) {
                Change::None => {
                    counts.unchanged += 1;
                    unconfirmed.extend(
                        (author == Author::Other).then(|| confirmation(&queued.record.key)),
                    );
                }
                Change::Expired => counts.expired += 1,
                Change::Write(_) if author == Author::Other => counts.kept += 1,
                Change::Write(_) if self.mode.if_absent && current.status == 200 => {
                    if queued.is_repeated {
                        self.report(
                            queued,
                            "an earlier entry has the same key, and takes precedence",
                        );
                    }
                    counts.kept += 1;
                }
                Change::Write(_) if is_older && is_rescued && !self.mode.overwrite => {
                    counts.kept += 1;
                }
                Change::Write(write) => {
                    let has_value = matches!(current.outcome, BatchOutcome::Read(_));
                    counts.reverted +=
                        u64::from(is_older && has_value && !is_stored(&queued.record, current));
                    let is_repeated = queued.is_repeated || author == Author::Import;
                    if is_repeated && !is_stored(&queued.record, current) {
                        counts.repeated += 1;
                        self.report(queued, "it replaces an earlier entry with the same key");
                    }
                    writes.push(write);
                    written.push((queued, current));
                }
            }
        }
        if !unconfirmed.is_empty() && !self.mode.dry_run {
            self.client.batch(unconfirmed).await?;
        }
        let outcomes = self.submit(writes).await?;
        self.counts = counts;
        if !self.mode.dry_run && self.expiry_warning.is_none() {
            let stored = written
                .iter()
                .zip(&outcomes)
                .filter(|(_, outcome)| matches!(outcome, BatchOutcome::Written(_)));
            let records: Vec<_> = stored.map(|((queued, _), _)| &queued.record).collect();
            self.expiry_warning = default_ttl::warning(&self.client, &records).await;
        }
        let mut outcomes = outcomes.into_iter();
        for (queued, current) in written {
            match outcomes.next() {
                // Another client changed the key after it was read.
                Some(BatchOutcome::Failed { problem }) if problem.status == 412 => {
                    self.counts.kept += 1;
                }
                Some(BatchOutcome::Failed { problem }) => {
                    self.add_error(queued, &problem.to_string());
                }
                _ => {
                    self.counts.written += 1;
                    if self.mode.prints_changes {
                        self.changes.extend(describe(&queued.record, current, self.mode.reveal));
                    }
                }
            }
        }
        Ok(())
    }

    /// Repeats a refusal instead of sending another value that cannot fit. The connection of a refused request keeps its
    /// body for seconds, so many of them would add up.
    async fn submit(&mut self, writes: Vec<Write>) -> Result<Vec<BatchOutcome>, ClientError> {
        let size = size_of_single(&writes);
        if let Some((refused, problem)) = &self.too_large
            && size >= Some(*refused)
        {
            return Err(ClientError::Problem(problem.clone()));
        }
        let outcomes = match self.mode.dry_run {
            _ if writes.is_empty() => Ok(Vec::new()),
            true => self.check(writes).await,
            false => self.write(writes).await,
        };
        if let (Some(size), Err(ClientError::Problem(problem))) = (size, &outcomes)
            && problem.status == 413
        {
            self.too_large = Some((size, problem.clone()));
        }
        outcomes
    }

    /// Asks the node which writes it would refuse. Returns nothing if the caller may only read, since such a dry run
    /// is still useful.
    async fn check(&mut self, writes: Vec<Write>) -> Result<Vec<BatchOutcome>, ClientError> {
        if self.is_unchecked {
            return Ok(Vec::new());
        }
        match self.client.check_batch(writes.into_iter().map(Write::into_item).collect()).await {
            Err(error) if matches!(error.status(), Some(401 | 403)) => {
                self.is_unchecked = true;
                Ok(Vec::new())
            }
            results => Ok(results?.into_iter().map(|result| result.outcome).collect()),
        }
    }

    /// Notes in the journal what is written. If that fails, the import goes on: only a repetition could then take its own
    /// versions for those of others, and keep them.
    async fn write(&mut self, writes: Vec<Write>) -> Result<Vec<BatchOutcome>, ClientError> {
        if self.journal.started().is_none() {
            let _ = self.journal.prepare(SystemClock.now().0);
        }
        let outcomes = self.write_all(writes).await?;
        let written = outcomes.iter().filter_map(|outcome| match outcome {
            BatchOutcome::Written(written) => Some((written.uuid, written.timestamp)),
            _ => None,
        });
        let written: Vec<_> = written.collect();
        if !written.is_empty() {
            let _ = self.journal.add(&written);
        }
        Ok(outcomes)
    }

    /// Writes in one batch, except for values with flags, which a batch cannot have.
    async fn write_all(&mut self, writes: Vec<Write>) -> Result<Vec<BatchOutcome>, ClientError> {
        let has_flags: Vec<_> = writes.iter().map(Write::has_flags).collect();
        let (flagged, others): (Vec<_>, Vec<_>) = writes.into_iter().partition(Write::has_flags);
        let items: Vec<_> = others.into_iter().map(Write::into_item).collect();
        let others = if items.is_empty() { Vec::new() } else { self.client.batch(items).await? };
        let client = &self.client;
        let flagged = stream::iter(flagged).map(|write| write.put(client));
        let flagged: Vec<_> = flagged.buffered(CONCURRENT_WRITES).try_collect().await?;
        let mut flagged = flagged.into_iter();
        let mut others = others.into_iter().map(|result| result.outcome);
        let next = |has_flags| if has_flags { flagged.next() } else { others.next() };
        Ok(has_flags.into_iter().filter_map(next).collect())
    }

    /// Who wrote or deleted each key last.
    fn authors(&self, current: &[BatchResult]) -> Vec<Author> {
        let Some(started) = self.journal.started().filter(|_| !self.mode.overwrite) else {
            return vec![Author::Earlier; current.len()];
        };
        let newer = |result: &BatchResult| match &result.outcome {
            BatchOutcome::Read(stored) if stored.timestamp >= started => Some(stored.uuid),
            _ => None,
        };
        let own = self.journal.own(&current.iter().filter_map(newer).collect()).unwrap_or_default();
        let author = |result: &BatchResult| match (&result.outcome, newer(result)) {
            (_, Some(version)) if own.contains(&version) => Author::Import,
            (_, Some(_)) => Author::Other,
            (BatchOutcome::Failed { problem }, _)
                if problem.absence == Some(Absence::Deleted) && problem.since >= Some(started) =>
            {
                Author::Other
            }
            _ => Author::Earlier,
        };
        current.iter().map(author).collect()
    }

    /// Ends a complete import.
    pub(super) fn finish(self) -> Result<Counts, Failure> {
        if !self.mode.dry_run {
            self.journal.finish()?;
        }
        Ok(self.counts)
    }

    fn add_error(&mut self, queued: &QueuedRecord, reason: &str) {
        self.report(queued, reason);
        self.counts.failed += 1;
    }

    fn report(&self, queued: &QueuedRecord, message: &str) {
        let diagnostic = Diagnostic::new(message).at_line(queued.line).of_key(&queued.record.key);
        self.progress.report_entry(&diagnostic);
    }
}

async fn read(client: &Client, batch: &[QueuedRecord]) -> Result<Vec<BatchResult>, ClientError> {
    if batch.is_empty() {
        return Ok(Vec::new());
    }
    client.batch(batch.iter().map(|queued| BatchItem::get(&queued.record.key)).collect()).await
}

/// A write whose condition never holds, but which waits for the `acks` of the key. An interrupted import may have
/// written the key without getting them.
fn confirmation(key: &str) -> BatchItem {
    let (value, if_match) = (Value::bytes("text/plain", ""), Some(format!("\"{}\"", Uuid::nil())));
    BatchItem::Put { key: key.to_owned(), value, ttl: None, if_match, if_none_match: None }
}

/// Who wrote or deleted a key last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Author {
    /// Anyone, before the import began.
    Earlier,
    Import,
    /// Another client, since the import began.
    Other,
}

/// The lines about what an import would change in a key.
fn describe(record: &Record, current: &BatchResult, reveal: Reveal) -> Vec<String> {
    let Record { key, value, .. } = record;
    let lines = match &current.outcome {
        _ if record.effect == Effect::DeleteIfNewer => vec!["deleted".to_owned()],
        _ if is_stored(record, current) => vec!["the same value, with a new expiry".to_owned()],
        BatchOutcome::Read(stored) => {
            let old = flags(stored.uuid);
            let new = record.flags.filter(|new| *new != old);
            let mut lines = difference::between(key, &stored.value, value, reveal).lines();
            lines.extend(new.map(|new| format!("flags {old} -> {new}")));
            lines
        }
        _ => vec![format!("new, {}", difference::preview(key, value, reveal))],
    };
    lines.iter().map(|line| format!("{}: {line}", escaped(key))).collect()
}

/// Whether the node refused a whole batch because of its size or number of items.
fn is_too_large(error: &ClientError) -> bool {
    matches!(error.status(), Some(413 | 422))
}

/// About the size of a request with these writes, if it has only one.
fn size_of_single(writes: &[Write]) -> Option<usize> {
    let [write] = writes else { return None };
    let value = match &write.value {
        Value::Json(json) => json.get().len(),
        Value::Bytes { data, .. } => data.len() * 4 / 3,
    };
    (!write.has_flags()).then_some(write.key.len() + value)
}

/// A value to write.
struct Write {
    key: String,
    value: Value,
    /// Deletes the key instead.
    deletes: bool,
    options: PutOptions,
    flags: u64,
}

impl Write {
    /// Invalid keys are reported in the results of a batch.
    fn has_flags(&self) -> bool {
        self.flags != 0 && !self.deletes && Key::client(&self.key).is_ok()
    }

    fn into_item(self) -> BatchItem {
        let Self { key, value, deletes, options: PutOptions { ttl, condition }, .. } = self;
        let (if_match, if_none_match) = match condition {
            Condition::Matches(version) => (Some(format!("\"{version}\"")), None),
            Condition::Exists => (Some("*".to_owned()), None),
            Condition::Absent => (None, Some("*".to_owned())),
            Condition::Always => (None, None),
        };
        if deletes {
            return BatchItem::Delete { key, if_match };
        }
        BatchItem::Put { key, value, ttl, if_match, if_none_match }
    }

    /// Writes the value with its flags.
    async fn put(self, client: &Client) -> Result<BatchOutcome, ClientError> {
        let Self { key, value, options, flags, .. } = self;
        match client.put_with_flags(&key, value, &options, flags).await {
            Ok(written) => Ok(BatchOutcome::Written(written)),
            // Errors of this key alone, as in the results of a batch.
            Err(ClientError::Problem(problem))
                if matches!(problem.status, 400 | 403 | 404 | 409 | 412 | 413 | 422) =>
            {
                Ok(BatchOutcome::Failed { problem: *problem })
            }
            Err(error) => Err(error),
        }
    }
}

/// The flags of a version for clients of Consul.
fn flags(version: Uuid) -> u64 {
    flags::flags(VersionId::new(version))
}

enum Change {
    Write(Write),
    None,
    Expired,
}

/// Whether the key has this value already, with the same flags if the file has them.
fn is_stored(record: &Record, current: &BatchResult) -> bool {
    let BatchOutcome::Read(stored) = &current.outcome else { return false };
    is_same(&stored.value, &record.value)
        && record.flags.is_none_or(|wanted| wanted == flags(stored.uuid))
}

/// Whether the key was written, was deleted or has expired after the exported version was written.
fn is_older(record: &Record, current: &BatchResult) -> bool {
    let changed = match &current.outcome {
        BatchOutcome::Read(stored) => Some(stored.timestamp),
        BatchOutcome::Failed { problem } => problem.since,
        _ => None,
    };
    record.timestamp.zip(changed).is_some_and(|(written, changed)| written <= changed)
}

fn change(record: &Record, current: &BatchResult, overwrite: bool) -> Change {
    let deletes = record.effect == Effect::DeleteIfNewer;
    let is_absent =
        matches!(&current.outcome, BatchOutcome::Failed { problem } if problem.absence.is_some());
    let ttl = match record.expiry {
        _ if deletes && is_absent => return Change::None,
        _ if deletes => None,
        Expiry::Never if is_stored(record, current) => return Change::None,
        Expiry::Never => None,
        Expiry::After(duration) => Some(duration.to_string()),
        Expiry::At { millis, .. } => match millis.saturating_sub(SystemClock.now().0) {
            ..MIN_TTL => return Change::Expired,
            remaining => Some(format!("{remaining}ms")),
        },
    };
    let (key, value) = (record.key.clone(), record.value.clone());
    // The version that was read is replaced, and no other.
    let condition = match &current.outcome {
        _ if overwrite => Condition::Always,
        BatchOutcome::Read(stored) => Condition::Matches(stored.uuid),
        _ if is_absent => Condition::Absent,
        _ => Condition::Always,
    };
    let (options, flags) = (PutOptions { ttl, condition }, record.flags.unwrap_or_default());
    Change::Write(Write { key, value, deletes, options, flags })
}

fn interrupted(batch: &[QueuedRecord], error: &ClientError) -> Failure {
    let line = |queued: Option<&QueuedRecord>| queued.map_or(0, |queued| queued.line);
    let (first, last) = (line(batch.first()), line(batch.last()));
    Failure::new(format!(
        "the import stopped between lines {first} and {last}: {}; run it again to continue",
        with_root_cause(error)
    ))
}
