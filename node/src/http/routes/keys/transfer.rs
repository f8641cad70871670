//! `POST /kv/_copy` and `POST /kv/_move`, for `kvs cp`, `kvs mv` and the console.
//!
//! The work has the stages of [`Stage`], and each stage has pages. A request goes on until a stage needs another page, and
//! its cursor says where. So all keys are checked before the first one changes, however many there are.
//!
//! It is no transaction, but can be repeated after any interruption: metadata is written before the values that it protects,
//! an old key is deleted only after its copy is acknowledged, and a copy that is there already is in nobody's way.

mod metadata;
mod progress;
mod values;

use kvs_client::{TransferRequest, Transferred};
use kvs_core::rate_limit::RateLimitStatus;
use kvs_core::{Key, Kind, Prefix, Right};
use utoipa::openapi::path::OperationBuilder;

use self::progress::{Progress, Stage};
use crate::http::cursor_cipher::CursorCipher;
use crate::http::handler::acks::{self, AckParameters};
use crate::http::handler::{json_body, response};
use crate::http::openapi::describe::{Describe as _, text};
use crate::http::request::{self, auth, rate_limit};
use crate::http::{Call, HandlerResult, Problem};
use crate::storage::records::{BadCursor, Page, View};
use crate::storage::store::StoreError;

/// `POST /kv/_copy`.
pub(crate) async fn copy_keys(call: Call) -> HandlerResult {
    respond(call, TransferKind::Copy).await
}

/// `POST /kv/_move`.
pub(crate) async fn move_keys(call: Call) -> HandlerResult {
    respond(call, TransferKind::Move).await
}

pub(crate) fn describe_copy(operation: OperationBuilder) -> OperationBuilder {
    describe(operation).summary(Some("Copies a key, or all keys at and below it"))
}

pub(crate) fn describe_move(operation: OperationBuilder) -> OperationBuilder {
    describe(operation).summary(Some("Moves a key, or all keys at and below it"))
}

fn describe(operation: OperationBuilder) -> OperationBuilder {
    let about = "Keeps bytes, content type, flags and expiry of each value, and gives nobody more \
                 permissions. Checks all keys before it changes one: 412 means that a new key has \
                 another value, 409 that only a part was done. The request can be repeated after \
                 any error.";
    acks::describe_parameters(operation, "the most that the metadata of the keys asks for")
        .description(Some(about))
        .query("after", text(), "Continue at this cursor, the `next` of the previous response.")
        .takes_json::<TransferRequest>()
        .answers::<Transferred>(200, "The progress. The work is complete once `next` is null.")
        .refuses(&[404, 409, 412, 422])
}

async fn respond(mut call: Call, kind: TransferKind) -> HandlerResult {
    let acks = AckParameters::take(&mut call)?;
    let after = call.query.take("after");
    call.query.finish()?;
    let mut transfer = match Transfer::new(&call, kind, acks) {
        Ok(transfer) => transfer,
        Err(problem) => return rate_limit::take_one(&call).and(Err(problem)),
    };
    let result = transfer.run(after.as_deref()).await;
    // A request without values counts, too.
    let rate_limit = match transfer.rate_limit {
        Some(status) => Some(status),
        None => rate_limit::take_one(&call)?,
    };
    let mut response = response::json(&result?)?;
    if let Some(status) = rate_limit {
        rate_limit::set_headers(&status, response.headers_mut());
    }
    Ok(response)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TransferKind {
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
struct Transfer<'a> {
    call: &'a Call,
    from: Key,
    to: Key,
    is_recursive: bool,
    replaces: bool,
    kind: TransferKind,
    acks: AckParameters,
    notes: Vec<String>,
    rate_limit: Option<RateLimitStatus>,
}

impl<'a> Transfer<'a> {
    fn new(call: &'a Call, kind: TransferKind, acks: AckParameters) -> Result<Self, Problem> {
        json_body::expect_json(call, &[], "application/json")?;
        let TransferRequest { from, to, recursive, replace } = json_body::read(call)?;
        let (from, to) = (Key::client(&from)?, Key::client(&to)?);
        if to == from || recursive && is_at_or_below(&to, &from) {
            return Err(Problem::Content(format!("{to} is {from} itself or below it")));
        }
        let rights: &[Right] = match kind {
            TransferKind::Copy => &[Right::Read],
            TransferKind::Move => &[Right::Read, Right::Delete],
        };
        auth::check_rights_on(&call.caller, rights, &from)?;
        auth::check_rights_on(&call.caller, &[Right::Write], &to)?;
        request::check_writable(&call.node)?;
        call.node.check_copied(|prefix| kvs_edge::overlap(from.as_str(), prefix))?;
        Ok(Self {
            call,
            from,
            to,
            is_recursive: recursive,
            replaces: replace,
            kind,
            acks,
            notes: Vec::new(),
            rate_limit: None,
        })
    }

    fn is_move(&self) -> bool {
        self.kind == TransferKind::Move
    }

    async fn run(&mut self, after: Option<&str>) -> Result<Transferred, Problem> {
        let cursors = CursorCipher::of(self.call);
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
    async fn run_page(&mut self, progress: &mut Progress) -> Result<Option<Key>, Problem> {
        let call = self.call;
        let after = progress.after.clone();
        match progress.stage {
            Stage::CheckValues => {
                let page = self.read_values(after).await?;
                self.rate_limit = rate_limit::take_batch(call, page.items.len(), 0)?;
                self.check_values(&page.items).await?;
                progress.has_values |= !page.items.is_empty();
                if page.next.is_none() && !progress.has_values {
                    return Err(self.nothing_found().await?);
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
                self.rate_limit = rate_limit::take_batch(call, 0, writes)?;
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
    ) -> Result<T, Problem> {
        let from = self.from.clone();
        let is_recursive = self.is_recursive;
        let limit = self.call.node.database().settings().limits.batch_items;
        let reading = self.call.view(move |view| {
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
    fn target(&self, key: &Key) -> Result<Key, Problem> {
        let target = renamed(key, &self.from, &self.to)?;
        if self.is_recursive && is_at_or_below(&target, &self.from) {
            // Some order would work, but not twice: after an interruption, new keys could not be told from old ones.
            let from = &self.from;
            return Err(Problem::Content(format!(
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
fn renamed(key: &Key, from: &Key, to: &Key) -> Result<Key, Problem> {
    let rest = key.as_str().strip_prefix(from.as_str()).unwrap_or_default();
    Key::client(&format!("{to}{rest}"))
        .map_err(|error| Problem::Content(format!("{key} cannot become {to}{rest}: {error}")))
}
