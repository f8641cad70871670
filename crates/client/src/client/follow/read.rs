//! Reads a selection of keys from the node of a follower.

use tokio::time::Instant;

use super::listing::{Listing, ListingProgress};
use super::{Follow, MAX_SILENCE};
use crate::client::retry;
use crate::{
    BatchItem, BatchOutcome, Client, ClientError, PageOptions, Selection, Stored, TreeItem,
    TreeOptions,
};

/// Keys that are read with one request.
const BATCH: usize = 500;
/// Values on a page of a tree: the most that a node returns.
const PAGE: u32 = 5_000;
/// How often to read while others write. The last result is then used as it is, and the next change follows soon.
const ATTEMPTS: usize = 5;
/// The status of an item that does not fit into the response to its batch.
const TOO_LARGE: u16 = 413;

/// The keys of a selection.
pub(crate) enum Read {
    Listed(Box<Listing>),
    /// Without deletes, and without a proof that batches are whole.
    Items(Vec<TreeItem>),
}

impl Follow {
    /// Completes a listing, or reads its keys in another way. Also returns the client, which knows the state of its node.
    pub(crate) async fn read_selection(
        &mut self,
        mut listing: Listing,
    ) -> Result<(Read, Client), ClientError> {
        let mut client = self.reader()?;
        let read = loop {
            let progress = self.request(listing.advance(&client)).await?;
            if let Some(connection) = &mut self.connection {
                connection.stale = listing.stale.map(|age| (age, Instant::now()));
            }
            match progress {
                // Otherwise, each page would wait for the session.
                ListingProgress::More if client.is_behind() => client = client.with_session_wait(0),
                ListingProgress::More => {}
                ListingProgress::Done => break Read::Listed(listing.into()),
                ListingProgress::Unavailable => {
                    break Read::Items(self.read_one_state(&client, &listing.selection).await?);
                }
            }
        };
        self.note_read(&client);
        Ok((read, client))
    }

    /// A single response is one state of the node. If several are needed, they are read until two results in a row are equal:
    /// then nothing has changed between them.
    async fn read_one_state(
        &mut self,
        client: &Client,
        selection: &Selection,
    ) -> Result<Vec<TreeItem>, ClientError> {
        let (mut items, responses) = self.read(client, selection).await?;
        let attempts = if responses > 1 { ATTEMPTS } else { 1 };
        for _ in 1..attempts {
            let (again, _) = self.read(client, selection).await?;
            if std::mem::replace(&mut items, again) == items {
                break;
            }
        }
        Ok(items)
    }

    fn reader(&self) -> Result<Client, ClientError> {
        self.client().ok_or_else(|| retry::unavailable("there is no connection".to_owned()))
    }

    /// Reads each selected key once. Also returns the number of responses.
    async fn read(
        &mut self,
        client: &Client,
        selection: &Selection,
    ) -> Result<(Vec<TreeItem>, usize), ClientError> {
        let (mut items, mut responses) = (Vec::new(), 0);
        let keys: Vec<&str> = selection.single_keys().collect();
        for keys in keys.chunks(BATCH) {
            let batch = keys.iter().copied().map(BatchItem::get).collect();
            let results = self.request(client.batch(batch)).await?;
            responses += 1;
            for (key, result) in keys.iter().zip(results) {
                let Stored { uuid, timestamp, value } = match result.outcome {
                    BatchOutcome::Read(stored) => stored,
                    BatchOutcome::Failed { .. } if result.status == TOO_LARGE => {
                        responses += 1;
                        self.request(client.get(key)).await?
                    }
                    BatchOutcome::Failed { problem } if problem.absence.is_none() => {
                        return Err(self.leave(ClientError::Problem(Box::new(problem))));
                    }
                    _ => continue,
                };
                let key = (*key).to_owned();
                items.push(TreeItem { key, uuid, timestamp, expires: None, value });
            }
        }
        let prefixes: Vec<&str> = selection.outer_prefixes().collect();
        for prefix in prefixes {
            let page = PageOptions { limit: Some(PAGE), after: None };
            let mut options = TreeOptions { page, depth: None };
            loop {
                let tree = self.request(client.tree(prefix, &options)).await?;
                responses += 1;
                items.extend(tree.items);
                options.page.after = tree.next;
                if options.page.after.is_none() {
                    break;
                }
            }
        }
        Ok((items, responses))
    }

    fn note_read(&mut self, client: &Client) {
        self.patience = MAX_SILENCE;
        if let Some(connection) = &mut self.connection {
            connection.is_behind = client.is_behind();
            if self.watch.is_none() {
                connection.note_contact(client.cut_off());
            }
        }
    }
}
