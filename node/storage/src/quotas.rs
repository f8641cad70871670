//! The quotas of the cluster, and what their prefixes take on this node.
//!
//! A prefix is counted once, on a snapshot. From then on, the writer [adds](accounting) what each commit changes. No count
//! is stored, since an earlier release would change the rows without it.

mod accounting;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

use foldhash::HashMap;
use kvs_core::quota::{Limit, QuotaRule, Usage, unsigned};
use kvs_core::rules::{self, RuleKind};
use kvs_core::{Key, Kind, Prefix, UnixMillis, Version, VersionId};
use kvs_system::format::size;
use smallvec::SmallVec;

use crate::store::{Column, Read, StoreError, rows};
use crate::usage::{CountedRow, SEPARATOR};

/// By the stored path of their prefix.
type ByPath = HashMap<Vec<u8>, Arc<Quota>>;

#[derive(Debug, Default)]
pub struct Quotas {
    all: RwLock<ByPath>,
    /// Held from a write until its changes are added, so that a count takes no snapshot in between.
    committing: Mutex<()>,
}

#[derive(Debug)]
pub struct Quota {
    pub prefix: Prefix,
    record: Key,
    account: Mutex<Account>,
    counting: Mutex<()>,
}

#[derive(Debug, Default)]
struct Account {
    rule: QuotaRule,
    /// Until the prefix is counted, only what has changed.
    used: Usage,
    /// For writes that were admitted, and are neither committed nor given up.
    reservations: HashMap<VersionId, Usage>,
    /// The sum of these.
    reserved: Usage,
    is_counted: bool,
    /// Values that expire later count as keys. No commit marks an expiry, so only another count moves this.
    as_of: UnixMillis,
    next_expiry: Option<UnixMillis>,
}

/// Keeps other writes from the room that one was admitted to, until that write is committed or this is dropped.
#[derive(Debug)]
pub struct Reservation(Arc<Quota>, VersionId);

/// The use of one limit of a prefix.
#[derive(Clone, Debug)]
pub struct Level {
    pub prefix: Prefix,
    pub limit: Limit,
    pub used: Usage,
}

/// Why a write is refused.
#[derive(Debug)]
pub struct Exceeded {
    level: Level,
    /// By that write, and by those that were admitted before it and have not ended.
    wanted: Usage,
}

impl Quotas {
    pub fn load(store: &dyn Read) -> Result<Self, StoreError> {
        let quotas = Self::default();
        let (start, end) = RuleKind::Quota.range();
        let mut stored = store.scan(Column::Data, &start, &end);
        while let Some((row_key, value)) = stored.next()? {
            quotas
                .update(&rows::record_of(row_key)?.key, &rows::decode(row_key, value.to_vec())?.1);
        }
        Ok(quotas)
    }

    /// Sorted by prefix.
    pub fn all(&self) -> Vec<Arc<Quota>> {
        let mut all: Vec<_> = self.read().values().cloned().collect();
        all.sort_by(|one, other| one.prefix.as_str().cmp(other.prefix.as_str()));
        all
    }

    /// Those at and above a key.
    pub fn of(&self, key: &Key) -> SmallVec<[Arc<Quota>; 1]> {
        let all = self.read();
        if all.is_empty() {
            return SmallVec::new();
        }
        let row_key = key.row(Kind::Value);
        CountedRow::new(Column::Data, &row_key)
            .into_iter()
            .flat_map(|row| covering(&all, row))
            .cloned()
            .collect()
    }

    /// The limits of all quotas, the fullest first.
    pub fn levels(&self) -> Vec<Level> {
        let of_quota = |quota: Arc<Quota>| {
            let (rule, used) = quota.state();
            rule.limits().map(move |limit| Level { prefix: quota.prefix.clone(), limit, used })
        };
        let mut levels: Vec<_> = self.all().into_iter().flat_map(of_quota).collect();
        levels.sort_by_key(|level| std::cmp::Reverse(level.percent()));
        levels
    }

    /// Follows a committed system record, if it is that of a quota.
    pub(crate) fn update(&self, record: &Key, version: &Version) {
        if RuleKind::of(record) != Some(RuleKind::Quota) {
            return;
        }
        let mut all = self.all.write().unwrap_or_else(PoisonError::into_inner);
        let Some(rule) = rules::parse::<QuotaRule>(version) else {
            return all.retain(|_, quota| quota.record != *record);
        };
        let path =
            rule.prefix.bytes().map(|byte| if byte == b'/' { SEPARATOR } else { byte }).collect();
        let quota = all.entry(path).or_insert_with(|| {
            let prefix = rule.prefix.parse().map_or(Prefix::Root, Prefix::Under);
            Arc::new(Quota {
                prefix,
                record: record.clone(),
                account: Mutex::default(),
                counting: Mutex::default(),
            })
        });
        lock(&quota.account).rule = rule;
    }

    fn read(&self) -> RwLockReadGuard<'_, ByPath> {
        self.all.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Quota {
    pub fn state(&self) -> (QuotaRule, Usage) {
        let account = lock(&self.account);
        (account.rule.clone(), account.used)
    }

    pub fn is_counted(&self) -> bool {
        lock(&self.account).is_counted
    }

    pub fn limits_keys(&self) -> bool {
        lock(&self.account).rule.max_keys.is_some()
    }

    /// `deleted` are keys with a value that the same commit deletes.
    pub fn reserve(
        self: Arc<Self>,
        version: VersionId,
        growth: Usage,
        deleted: &[Key],
    ) -> Result<Reservation, Exceeded> {
        let freed = deleted
            .iter()
            .filter(|key| self.prefix.covers(key) || self.prefix.as_str() == key.as_str());
        let freed = Usage { keys: freed.map(|_| 1).sum(), ..Usage::default() };
        let mut account = lock(&self.account);
        let mut taken = account.used - freed;
        taken += account.reserved;
        if let Some(limit) = account.rule.exceeded(taken, growth) {
            taken += growth;
            let level = Level { prefix: self.prefix.clone(), limit, used: account.used };
            return Err(Exceeded { level, wanted: taken - account.used });
        }
        account.reserved += growth;
        *account.reservations.entry(version).or_default() += growth;
        drop(account);
        Ok(Reservation(self, version))
    }
}

impl Account {
    fn release(&mut self, version: VersionId) {
        if let Some(growth) = self.reservations.remove(&version) {
            self.reserved = self.reserved - growth;
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        lock(&self.0.account).release(self.1);
    }
}

impl Level {
    pub fn percent(&self) -> u64 {
        self.limit.percent_used(self.used)
    }

    pub const fn advice(&self) -> &'static str {
        match self.limit {
            Limit::Keys(_) => "delete keys, or have an administrator raise the quota",
            Limit::Bytes(_) => {
                "`kvs du` shows what takes the space, and deleted values still count as history: have an administrator raise \
                 the quota, or give up old versions, and rollbacks to them, with `kvs retention set` or `kvs erase`"
            }
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.prefix == Prefix::Root { "the store" } else { self.prefix.as_str() };
        let [keys, bytes, history] =
            [self.used.keys, self.used.all_bytes(), self.used.history].map(unsigned);
        match self.limit {
            Limit::Keys(most) => write!(f, "{prefix} has {keys} of {most} keys"),
            Limit::Bytes(most) => write!(
                f,
                "{prefix} takes {} of {}, including {} of history",
                size(bytes),
                size(most),
                size(history)
            ),
        }
    }
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let wanted = match self.level.limit {
            Limit::Keys(_) => self.wanted.keys.to_string(),
            Limit::Bytes(_) => size(unsigned(self.wanted.all_bytes())),
        };
        write!(
            f,
            "{}, and the writes in progress need {wanted} more; {}",
            self.level,
            self.level.advice()
        )
    }
}

fn covering<'a>(all: &'a ByPath, row: CountedRow<'_>) -> impl Iterator<Item = &'a Arc<Quota>> {
    row.lineage().filter_map(|path| all.get(path))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
