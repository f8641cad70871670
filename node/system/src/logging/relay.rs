//! Keeps a log that nobody reads from stopping the process.
//!
//! A thread writes the lines. While it keeps up, each caller waits for its line, so that a crash loses none. The queue of
//! `tracing-appender` does not offer that.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender, SyncSender};
use std::thread;
use std::time::Duration;

/// Once a line has taken this long, nobody waits until the queue is empty again.
const PATIENCE: Duration = Duration::from_millis(500);
const PATIENCE_AT_EXIT: Duration = Duration::from_secs(3);
const MAX_QUEUED_BYTES: usize = 1 << 20;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Its bytes, and where to report that it was written.
type Line = (Vec<u8>, SyncSender<io::Result<()>>);

/// Each write must have whole lines.
#[derive(Clone, Debug)]
pub struct Relay {
    lines: Sender<Line>,
    backlog: Arc<Backlog>,
}

#[derive(Debug, Default)]
struct Backlog {
    bytes: AtomicUsize,
    is_stalled: AtomicBool,
    /// Whether the last line could not be written, as on a full disk or to a closed pipe.
    is_failing: AtomicBool,
    dropped: AtomicU64,
}

impl Relay {
    pub fn start(write: impl FnMut(&[u8]) -> io::Result<()> + Send + 'static) -> io::Result<Self> {
        let (lines, queue) = mpsc::channel();
        let relay = Self { lines, backlog: Arc::default() };
        let backlog = relay.backlog.clone();
        let writing = move || backlog.write_lines(&queue, write);
        thread::Builder::new().name("kvs-log".to_owned()).spawn(writing)?;
        Ok(relay)
    }

    /// While the destination fails or does not keep up, returns the number of lines that were dropped since the start.
    pub fn stall(&self) -> Option<u64> {
        let Backlog { is_failing, dropped, .. } = &*self.backlog;
        (self.is_stalled() || is_failing.load(SeqCst)).then(|| dropped.load(SeqCst))
    }

    fn is_stalled(&self) -> bool {
        self.backlog.is_stalled.load(SeqCst) && self.backlog.bytes.load(SeqCst) > 0
    }

    /// Waits briefly for the queued lines, since the last ones say why the process ends.
    pub fn finish(&self) {
        let (reply, written) = mpsc::sync_channel(1);
        if self.is_stalled() && self.lines.send((Vec::new(), reply)).is_ok() {
            let _may_still_be_stalled = written.recv_timeout(PATIENCE_AT_EXIT);
        }
    }
}

impl Backlog {
    /// The last line that has failed is tried again, since a quiet node would not notice that its log has recovered.
    fn write_lines(&self, queue: &Receiver<Line>, mut write: impl FnMut(&[u8]) -> io::Result<()>) {
        let mut failed: Option<Vec<u8>> = None;
        loop {
            let patience = if failed.is_some() { RETRY_INTERVAL } else { Duration::MAX };
            match queue.recv_timeout(patience) {
                Ok((line, reply)) => {
                    let result = write(&line);
                    if self.bytes.fetch_sub(line.len(), SeqCst) == line.len() {
                        self.is_stalled.store(false, SeqCst);
                    }
                    self.dropped.fetch_add(failed.is_some().into(), SeqCst);
                    failed = result.is_err().then_some(line);
                    let _no_longer_awaited = reply.send(result);
                }
                Err(RecvTimeoutError::Timeout) => drop(failed.take_if(|line| write(line).is_ok())),
                Err(RecvTimeoutError::Disconnected) => return,
            }
            self.is_failing.store(failed.is_some(), SeqCst);
        }
    }
}

impl Write for Relay {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let (backlog, is_stalled) = (&self.backlog, self.is_stalled());
        if is_stalled && backlog.bytes.load(SeqCst) >= MAX_QUEUED_BYTES {
            backlog.dropped.fetch_add(1, SeqCst);
            return Ok(line.len());
        }
        let (reply, written) = mpsc::sync_channel(1);
        backlog.bytes.fetch_add(line.len(), SeqCst);
        self.lines.send((line.to_vec(), reply)).or(Err(io::ErrorKind::BrokenPipe))?;
        if !is_stalled {
            match written.recv_timeout(PATIENCE) {
                Ok(result) => result?,
                Err(_) => backlog.is_stalled.store(true, SeqCst),
            }
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stalled_destination_later_gets_the_lines_that_fit_into_the_queue() {
        let (destination, reader) = mpsc::sync_channel(0);
        let mut relay =
            Relay::start(move |line| destination.send(line[0]).map_err(io::Error::other)).unwrap();
        for number in 0..7 {
            relay.write_all(&vec![number; MAX_QUEUED_BYTES / 4]).unwrap();
        }
        assert_eq!(relay.stall(), Some(3));
        drop(relay);
        assert_eq!(reader.iter().collect::<Vec<_>>(), [0, 1, 2, 3]);
    }

    #[test]
    fn the_end_waits_for_a_destination_that_recovers() {
        let (destination, reader) = mpsc::sync_channel(0);
        let mut relay =
            Relay::start(move |_| destination.send(()).map_err(io::Error::other)).unwrap();
        for _ in 0..20 {
            relay.write_all(b"line").unwrap();
        }
        assert_eq!(relay.stall(), Some(0));
        thread::spawn(move || reader.iter().count());
        relay.finish();
        assert_eq!(relay.stall(), None);
    }
}
