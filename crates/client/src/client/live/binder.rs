//! Converts the content of a copy to the value of a binding, once for each change.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::error::{BindError, InvalidConfig};
use super::replica::Items;
use super::start::{Origin, Request, Starting};
use super::state::{Kind, Shared, Snapshot};
use super::tasks::Tasks;
use crate::document::{DecodeError, Document};

/// The value of a binding, and how many others it has had before.
pub(super) type Current<T> = watch::Sender<(Arc<T>, u64)>;

/// How items become a value.
#[derive(Clone)]
struct Conversion {
    key: String,
    defaults: Option<Arc<Document>>,
    /// A slow type must not hold up the tasks of a runtime. A fake store needs no runtime.
    needs_thread: bool,
}

/// A value, and what it was made of.
struct Valid<T> {
    value: T,
    document: Document,
    /// `None` for the defaults alone.
    content: Option<Snapshot>,
}

struct Binder<T> {
    conversion: Conversion,
    shared: Shared,
    current: Current<T>,
    /// That of the current value.
    document: Document,
    /// The last revision that was converted or rejected.
    revision: u64,
}

pub(super) async fn start<T: DeserializeOwned + Send + Sync + 'static>(
    request: Request,
    defaults: Option<Result<Document, DecodeError>>,
) -> Result<(Tasks, Current<T>), BindError> {
    let (origin, key) = (request.origin.clone(), request.prefix.clone());
    let defaults = defaults.transpose().map_err(|error| InvalidConfig::new(&key, &error))?;
    let needs_thread = matches!(origin, Origin::Nodes(_));
    let conversion = Conversion { key, defaults: defaults.map(Arc::new), needs_thread };
    let mut starting = request.start(Kind::Bound).await?;
    let (Valid { value, document, .. }, revision) = conversion.first(&mut starting).await?;
    starting.shared().update(|state| state.converted = revision);
    let (shared, current) = (starting.shared().clone(), Current::new((Arc::new(value), 0)));
    let mut binder = Binder { conversion, shared, current: current.clone(), document, revision };
    let mut tasks = starting.finish().await;
    match origin {
        Origin::Nodes(_) => tasks.spawn(binder.run()),
        Origin::Fake(store) => {
            store.after_each_change(tasks.shared.clone(), move || binder.refresh());
        }
    }
    Ok((tasks, current))
}

impl Conversion {
    /// The first valid value of the store, the cache file and the defaults, and the last revision that this has dealt with.
    async fn first<T: DeserializeOwned + Send + 'static>(
        &self,
        starting: &mut Starting,
    ) -> Result<(Valid<T>, u64), BindError> {
        if !starting.wait_briefly().await? {
            match self.fallback(starting).await {
                Ok(valid) => {
                    starting.fall_back(if valid.content.is_some() {
                        "its cache file"
                    } else {
                        "its defaults"
                    });
                    return Ok((valid, starting.saved.as_ref().map_or(0, |saved| saved.revision)));
                }
                Err(reasons) => starting.wait_fully(&reasons).await?,
            }
        }
        let content = starting.shared().read().snapshot();
        let revision = content.revision;
        if content.is_emptied {
            if let Ok(saved @ Valid { content: Some(_), .. }) = self.fallback(starting).await {
                starting.shared().update(|state| state.reject(self.emptied()));
                return Ok((saved, revision));
            }
            starting.shared().update(|state| state.replica.is_emptied = false);
        }
        let invalid = match self.convert(Some(content)).await {
            Ok(mut valid) => {
                starting.shared().update(|state| valid.content.take().map(|it| state.accept(it)));
                return Ok((valid, revision));
            }
            Err(invalid) => invalid,
        };
        let Ok(valid) = self.fallback(starting).await else {
            starting.report_failure(&invalid).await;
            return Err(invalid.into());
        };
        starting.shared().update(|state| state.reject(invalid));
        Ok((valid, revision))
    }

    /// The value of the cache file, or else of the defaults alone. The error has the reason for each that there is.
    async fn fallback<T: DeserializeOwned + Send + 'static>(
        &self,
        starting: &Starting,
    ) -> Result<Valid<T>, Vec<String>> {
        let saved = starting.saved.clone().map(|saved| ("the cache file does", Some(saved)));
        let defaults = self.defaults.as_ref().map(|_| ("the defaults do", None));
        let mut reasons = Vec::new();
        for (subject, content) in [saved, defaults].into_iter().flatten() {
            match self.convert(content).await {
                Ok(valid) => {
                    starting.shared().update(|state| {
                        (state.valid, state.is_from_file) =
                            (valid.content.clone(), valid.content.is_some());
                    });
                    return Ok(valid);
                }
                Err(invalid) => reasons.push(format!("{subject} not suffice: {invalid}")),
            }
        }
        Err(reasons)
    }

    #[expect(clippy::disallowed_methods, reason = "this crate does not depend on kvs-system")]
    async fn convert<T: DeserializeOwned + Send + 'static>(
        &self,
        content: Option<Snapshot>,
    ) -> Result<Valid<T>, InvalidConfig> {
        let this = self.clone();
        let work = move || {
            let (document, stored) =
                this.document(content.as_ref().map_or(&Items::new(), |it| &it.items))?;
            Ok(Valid { value: this.value(&document, stored.as_ref())?, document, content })
        };
        if !self.needs_thread {
            return work();
        }
        let cancelled = |_error| self.invalid(&DecodeError::new("the conversion was cancelled"));
        spawn_blocking(work).await.map_err(cancelled)?
    }

    /// The whole document, and its stored part if that was merged into defaults.
    fn document(&self, items: &Items) -> Result<(Document, Option<Document>), InvalidConfig> {
        let values = items.iter().map(|(name, item)| (name.as_str(), &item.value));
        let stored = Document::assemble(values).map_err(|error| self.invalid(&error))?;
        let Some(mut document) = self.defaults.as_deref().cloned() else {
            return Ok((stored.unwrap_or(Document::empty()), None));
        };
        if let Some(stored) = &stored {
            document.merge(stored.clone());
        }
        Ok((document, stored))
    }

    /// The message of a panic is omitted, since it may quote a value.
    fn value<T: DeserializeOwned>(
        &self,
        document: &Document,
        stored: Option<&Document>,
    ) -> Result<T, InvalidConfig> {
        let panicked =
            |_panic| Err(DecodeError::new("the type has panicked while it was deserialised"));
        let convert = || match self.defaults.as_deref().zip(stored) {
            Some((defaults, stored)) => document.convert_over::<T>(defaults, stored),
            None => document.clone().convert::<T>(),
        };
        let result = catch_unwind(AssertUnwindSafe(convert)).unwrap_or_else(panicked);
        result.map_err(|error| self.invalid(&error))
    }

    fn emptied(&self) -> InvalidConfig {
        self.invalid(&DecodeError::new("it has had no keys since a reset"))
    }

    fn invalid(&self, error: &DecodeError) -> InvalidConfig {
        InvalidConfig::new(&self.key, error)
    }
}

impl<T: DeserializeOwned + Send + Sync + 'static> Binder<T> {
    #[expect(clippy::disallowed_methods, reason = "this crate does not depend on kvs-system")]
    async fn run(mut self) {
        loop {
            let revision = self.revision;
            self.shared.wait_for(|state| state.revision != revision).await;
            let refreshed = spawn_blocking(move || {
                self.refresh();
                self
            });
            self = match refreshed.await.map_err(tokio::task::JoinError::try_into_panic) {
                Ok(binder) => binder,
                Err(Ok(panic)) => std::panic::resume_unwind(panic),
                Err(Err(_cancelled)) => return,
            };
        }
    }

    fn refresh(&mut self) {
        if self.shared.read().revision == self.revision {
            return;
        }
        let content = self.shared.read().snapshot();
        self.revision = content.revision;
        match self.new_value(&content) {
            Ok(value) => self.publish(value, content),
            Err(invalid) => self.shared.update(|state| state.reject(invalid)),
        }
        self.shared.update(|state| state.converted = self.revision);
    }

    /// `None` if the document is that of the current value.
    fn new_value(&mut self, content: &Snapshot) -> Result<Option<T>, InvalidConfig> {
        if content.is_emptied {
            return Err(self.conversion.emptied());
        }
        let (document, stored) = self.conversion.document(&content.items)?;
        if document == self.document {
            return Ok(None);
        }
        let value = self.conversion.value(&document, stored.as_ref())?;
        let is_new = !self.document.is_like(&document);
        self.document = document;
        Ok(is_new.then_some(value))
    }

    /// The value and the error change in one step. The old value is dropped outside of the lock.
    fn publish(&self, value: Option<T>, content: Snapshot) {
        let next = value.map(|value| (Arc::new(value), self.current.borrow().1 + 1));
        let _old = self.shared.update(|state| {
            if state.is_stopped() {
                return next;
            }
            state.accept(content);
            state.is_refused &= next.is_none();
            next.map(|next| self.current.send_replace(next))
        });
    }
}
