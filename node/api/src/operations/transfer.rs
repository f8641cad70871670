//! Copies and moves keys.
//!
//! The work has the stages of [`Stage`], and each stage has pages. A request goes on until a stage needs another page, and
//! its cursor says where. So all keys are checked before the first one changes, however many there are.
//!
//! It is no transaction, but can be repeated after any interruption: metadata is written before the values that it protects,
//! an old key is deleted only after its copy is acknowledged, and a copy that is there already is in nobody's way.

mod metadata;
mod progress;
mod values;

use std::time::Duration;

use kvs_client::{TransferRequest, Transferred};
use kvs_core::rate_limit::RateLimitStatus;
use kvs_core::{Key, Kind, Prefix, Right};
use kvs_storage::records::{BadCursor, Page, View};
use kvs_storage::store::StoreError;

use self::progress::{Progress, Stage};
use super::absence::Doubt;
use super::acks::AckParameters;
use super::cursor_cipher::CursorCipher;
use super::write::check_writable;
use super::{Context, Error, scopes};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TransferKind {
    Copy,
    Move,
}

/// A transfer passes over its keys twice, so that it changes nothing if one of them would be refused.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Check,
    Write,
}

/// One request of a copy or move.
pub(crate) struct Transfer<'a> {
    context: &'a Context,
    from: Key,
    doubt: Doubt,
    to: Key,
    is_recursive: bool,
    replaces: bool,
    kind: TransferKind,
    acks: AckParameters,
    /// How long to wait for other nodes after each write.
    longest_wait: Duration,
    notes: Vec<String>,
    /// What is left of the caller's limit, once any value was counted.
    pub(crate) rate_limit: Option<RateLimitStatus>,
}

impl<'a> Transfer<'a> {
    pub(crate) fn new(
        context: &'a Context,
        kind: TransferKind,
        request: TransferRequest,
        acks: AckParameters,
        longest_wait: Duration,
    ) -> Result<Self, Error> {
        let TransferRequest { from, to, recursive, replace } = request;
        let (from, to) = (Key::client(&from)?, Key::client(&to)?);
        if to == from || recursive && is_at_or_below(&to, &from) {
            return Err(Error::Content(format!("{to} is {from} itself or below it")));
        }
        let rights: &[Right] = match kind {
            TransferKind::Copy => &[Right::Read],
            TransferKind::Move => &[Right::Read, Right::Delete],
        };
        scopes::check_rights_on(&context.caller, rights, &from)?;
        scopes::check_rights_on(&context.caller, &[Right::Write], &to)?;
        check_writable(&context.node)?;
        let doubt = if recursive {
            Doubt::of_subtree(&context.node, &Prefix::Under(from.clone()))?
        } else {
            Doubt::of_key(&context.node, from.as_str())?
        };
        Ok(Self {
            context,
            from,
            doubt,
            to,
            is_recursive: recursive,
            replaces: replace,
            kind,
            acks,
            longest_wait,
            notes: Vec::new(),
            rate_limit: None,
        })
    }

    fn is_move(&self) -> bool {
        self.kind == TransferKind::Move
    }

    /// Works from the cursor `after` until a stage needs another page.
    pub(crate) async fn run(&mut self, after: Option<&str>) -> Result<Transferred, Error> {
        let cursors = CursorCipher::of(self.context);
        let mut progress = after.map_or(Ok(Progress::START), |text| cursors.read(text))?;
        if progress.after.as_ref().is_some_and(|key| !is_at_or_below(key, &self.from)) {
            return Err(BadCursor.into());
        }
        let next = loop {
            progress.after = self.run_page(&mut progress).await?;
            if progress.after.is_some() {
                break Some(cursors.write(&progress));
            }
            match progress.stage.next() {
                Some(stage) => progress.stage = stage,
                None => break None,
            }
        };
        Ok(Transferred { keys: progress.transferred, notes: std::mem::take(&mut self.notes), next })
    }

    /// Does one page of a stage. Returns after which key the stage continues.
    async fn run_page(&mut self, progress: &mut Progress) -> Result<Option<Key>, Error> {
        let context = self.context;
        let after = progress.after.clone();
        match progress.stage {
            Stage::CheckValues => {
                let page = self.read_values(after).await?;
                self.rate_limit = context.count_items(page.items.len(), 0)?;
                self.check_values(&page.items).await?;
                progress.has_values |= !page.items.is_empty();
                if page.next.is_none() && !progress.has_values {
                    let absent = self.nothing_found().await?;
                    std::mem::take(&mut self.doubt).check_absent()?;
                    return Err(absent);
                }
                Ok(page.next)
            }
            Stage::CheckMetadata if self.is_recursive => {
                self.transfer_metadata(after, Pass::Check).await
            }
            Stage::WriteMetadata if self.is_recursive => {
                self.transfer_metadata(after, Pass::Write).await
            }
            Stage::WriteValues => {
                let page = self.read_values(after).await?;
                let writes = page.items.len() * (1 + usize::from(self.is_move()));
                self.rate_limit = context.count_items(0, writes)?;
                self.write_values(&page.items).await?;
                progress.transferred += page.items.len() as u64;
                Ok(page.next)
            }
            Stage::CheckRest if self.is_move() => self.check_nothing_remains(after).await,
            Stage::CheckMetadata | Stage::WriteMetadata | Stage::CheckRest => Ok(None),
        }
    }

    /// Reads a page of the old keys with a record of this kind. The first page begins with `from`, whatever that has.
    async fn read_page<T: Send + 'static>(
        &self,
        kind: Kind,
        after: Option<Key>,
        read: impl FnOnce(&View<'_>, Page<Key, Key>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, Error> {
        let from = self.from.clone();
        let is_recursive = self.is_recursive;
        let limit = self.context.database().settings().limits.batch_items;
        let reading = self.context.view(move |view| {
            let mut page = if is_recursive {
                view.keys_below(kind, &from, after.as_ref(), limit)?
            } else {
                Page { items: Vec::new(), next: None }
            };
            if after.is_none() {
                page.items.insert(0, from);
            }
            read(view, page)
        });
        Ok(reading.await?)
    }

    /// The new name of an old key.
    fn target(&self, key: &Key) -> Result<Key, Error> {
        let target = renamed(key, &self.from, &self.to)?;
        if self.is_recursive && is_at_or_below(&target, &self.from) {
            // Some order would work, but not twice: after an interruption, new keys could not be told from old ones.
            let from = &self.from;
            return Err(Error::Content(format!(
                "{key} would become {target}, which is within {from} itself; move {from} to an unused key first, and \
                 from there to {}",
                self.to
            )));
        }
        Ok(target)
    }
}

fn is_at_or_below(key: &Key, above: &Key) -> bool {
    key == above || Prefix::Under(above.clone()).covers(key)
}

/// `key`, which is at or below `from`, with `to` in place of that.
fn renamed(key: &Key, from: &Key, to: &Key) -> Result<Key, Error> {
    let rest = key.as_str().strip_prefix(from.as_str()).unwrap_or_default();
    Key::client(&format!("{to}{rest}"))
        .map_err(|error| Error::Content(format!("{key} cannot become {to}{rest}: {error}")))
}
