//! Clients that write at random or follow `_changes`, until the node ends.

use std::collections::HashMap;
use std::sync::Arc;

use kvs_client::{
    BatchItem, BatchOutcome, BatchResult, ChangeOp, ChangesOptions, Client, ClientError,
    PageOptions, Problem,
};
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use uuid::Uuid;

use crate::support::{DEADLINE, Ledger, Seed, Ticket, json};

const CLIENTS: u64 = 16;
/// Few, so that keys are overwritten all the time.
const KEYS: u32 = 300;
/// Limit for the writes in a batch.
const BATCH: usize = 20;

/// Clients that put and delete keys, one by one and in batches.
#[derive(Debug)]
pub(crate) struct Load {
    clients: JoinSet<()>,
}

impl Load {
    pub(crate) fn start(client: &Client, ledger: &Arc<Ledger>, seed: Seed, round: u64) -> Self {
        let mut clients = JoinSet::new();
        for number in 0..CLIENTS {
            let random = seed.part(round * CLIENTS + number);
            let worker = Worker { client: client.clone(), ledger: ledger.clone(), random };
            clients.spawn(worker.work());
        }
        Self { clients }
    }

    /// Waits until every client has noticed the end of the node.
    pub(crate) async fn wait_for_end(self) {
        timeout(DEADLINE, self.clients.join_all()).await.expect("a client hangs");
    }
}

struct Worker {
    client: Client,
    ledger: Arc<Ledger>,
    random: StdRng,
}

impl Worker {
    async fn work(mut self) {
        loop {
            let done = match self.random.random_range(0..8) {
                0 => self.delete().await,
                1..3 => self.batch().await,
                _ => self.put().await,
            };
            match done {
                Ok(()) => {}
                Err(ClientError::Connect { .. } | ClientError::Interrupted { .. }) => return,
                Err(error) => panic!("a write was refused: {error}"),
            }
        }
    }

    /// Records the result of a write. Errors of the connection mean that the node has ended.
    fn record<T>(&self, ticket: &Ticket, done: Result<T, ClientError>) -> Result<(), ClientError> {
        match done {
            Ok(_) => self.ledger.acknowledge(ticket),
            Err(error) if error.problem().is_some_and(did_nothing) => self.ledger.withdraw(ticket),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn key(&mut self) -> String {
        let number = self.random.random_range(0..KEYS);
        format!("load/{}/{number}", number % 7)
    }

    async fn put(&mut self) -> Result<(), ClientError> {
        let key = self.key();
        let (number, text) = self.ledger.compose();
        let ticket = self.ledger.begin(&key, Some(number));
        let done = self.client.put(&key, json(&text)).await;
        self.record(&ticket, done)
    }

    async fn delete(&mut self) -> Result<(), ClientError> {
        let key = self.key();
        let ticket = self.ledger.begin(&key, None);
        let done = self.client.delete(&key).await;
        self.record(&ticket, done)
    }

    async fn batch(&mut self) -> Result<(), ClientError> {
        let count = self.random.random_range(1..=BATCH);
        let (tickets, items): (Vec<_>, Vec<_>) = (0..count).map(|_| self.item()).unzip();
        let results = self.client.batch(items).await?;
        for (ticket, result) in tickets.iter().zip(&results) {
            self.record_item(ticket, result);
        }
        Ok(())
    }

    fn item(&mut self) -> (Ticket, BatchItem) {
        let key = self.key();
        if self.random.random_ratio(1, 6) {
            return (self.ledger.begin(&key, None), BatchItem::delete(key));
        }
        let (number, text) = self.ledger.compose();
        (self.ledger.begin(&key, Some(number)), BatchItem::put(key, json(&text)))
    }

    fn record_item(&self, ticket: &Ticket, result: &BatchResult) {
        match &result.outcome {
            BatchOutcome::Failed { problem } if did_nothing(problem) => {
                self.ledger.withdraw(ticket);
            }
            BatchOutcome::Failed { problem } => panic!("an item was refused: {problem:?}"),
            _done => self.ledger.acknowledge(ticket),
        }
    }
}

/// Whether a write was refused for good reason: the key to delete is absent.
fn did_nothing(problem: &Problem) -> bool {
    problem.status == 404
}

/// A reader of `_changes` that continues after restarts.
#[derive(Debug, Default)]
pub(crate) struct Follower {
    cursor: Option<String>,
    /// The version of each key after its last change.
    versions: HashMap<String, Uuid>,
    /// How often the node had lost writes that the follower had received.
    pub(crate) resets: u32,
}

impl Follower {
    /// Follows the changes until the node ends. `more` announces new ones.
    pub(crate) async fn follow(mut self, client: Client, mut more: watch::Receiver<u64>) -> Self {
        loop {
            match self.catch_up(&client).await {
                Ok(()) => more.changed().await.expect("the ledger outlives its readers"),
                Err(ClientError::Connect { .. } | ClientError::Interrupted { .. }) => return self,
                Err(error) => panic!("changes cannot be followed: {error}"),
            }
        }
    }

    /// Reads all changes up to now.
    pub(crate) async fn catch_up(&mut self, client: &Client) -> Result<(), ClientError> {
        loop {
            let page = PageOptions { limit: None, after: self.cursor.clone() };
            let page = client.changes("", &ChangesOptions { page, ..Default::default() }).await;
            if page.as_ref().is_err_and(|error| error.status() == Some(409)) {
                *self = Self { resets: self.resets + 1, ..Self::default() };
                continue;
            }
            let page = page?;
            for change in page.items {
                match change.op {
                    ChangeOp::Put => self.versions.insert(change.key, change.uuid),
                    _ => self.versions.remove(&change.key),
                };
                self.cursor = Some(change.cursor);
            }
            match page.next {
                Some(next) => self.cursor = Some(next),
                None => return Ok(()),
            }
        }
    }

    /// Compares the last change of a key with its version on the node.
    pub(crate) fn check(&self, key: &str, found: Option<Uuid>) -> Result<(), String> {
        let known = self.versions.get(key).copied();
        if known == found {
            return Ok(());
        }
        Err(format!("{key}: a follower knows version {known:?}, the node has {found:?}"))
    }
}
