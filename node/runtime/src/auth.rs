//! Authentication: verifies tokens against users, groups and keys in memory. [`accounts`](crate::node::accounts) changes
//! them.
//!
//! The writer updates the view in memory before it acknowledges a write. So this node refuses a token as soon as the
//! request that revokes it is answered, and other nodes as soon as they receive the revocation.

mod expired;
pub mod expiring;
mod external;
pub mod identities;
pub mod jwt;
mod keys;
pub mod rate_limiter;
mod recent_uses;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use kvs_client::ClusterFile;
use kvs_client::peer::StoreCa;
use kvs_core::account::{AccountPath, Directory, KeyId, Revoked, SigningKey, decode};
use kvs_core::token::{Claims, Expected, Lifetimes, TokenError};
use kvs_core::{Body, Key, TokenId, UnixMillis, Version, key};
use kvs_storage::caller::AuthenticatedUser;
use kvs_storage::clock::NodeClock;
use kvs_storage::local;
use kvs_storage::store::{Column, Read, StoreError, rows};
use kvs_storage::writer::{CommitObserver, Outcome};
use quick_cache::sync::Cache;
use tokio::sync::watch;

use self::expired::ExpiredCredentials;
use self::expiring::ExpiringCredentials;
pub(crate) use self::keys::ClusterKeys;
use self::recent_uses::RecentUses;
use crate::auth::jwt::{PublicKey, Unverified};

/// The claim `iss` of the tokens that KVS issues.
pub const ISSUER: &str = "kvs";

/// The size of the cache of verified tokens.
const CACHED_TOKENS: usize = 16_384;

/// The reason why a caller is not authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthError {
    Invalid(TokenError),
    /// This node has not loaded the accounts or the cluster file yet.
    NotReady,
    /// The cached result has expired: the issuer has to be consulted again.
    Stale,
    /// The issuer's keys cannot be fetched now.
    IssuerUnreachable {
        /// The issuer of the token.
        issuer: String,
    },
}

impl From<TokenError> for AuthError {
    fn from(error: TokenError) -> Self {
        Self::Invalid(error)
    }
}

/// A verified token. The rights of its user are those of `generation`.
#[derive(Clone)]
struct CachedToken {
    generation: u64,
    user: Arc<AuthenticatedUser>,
    /// When its issuer has to be consulted again.
    until: Option<UnixMillis>,
}

impl CachedToken {
    fn new(user: AuthenticatedUser, generation: u64, until: Option<UnixMillis>) -> Self {
        Self { generation, user: Arc::new(user), until }
    }
}

/// Authenticates callers, by the accounts as of the last commit.
pub struct Authenticator {
    directory: RwLock<Directory>,
    /// The number of changes so far. A cached result is current as long as it does not change.
    generation: watch::Sender<u64>,
    cache: Cache<[u8; 32], CachedToken>,
    expiring: ExpiringCredentials,
    expired: ExpiredCredentials,
    pub(crate) recent_uses: RecentUses,
    /// Empty while the node waits for the cluster file.
    cluster_keys: OnceLock<RwLock<ClusterKeys>>,
    /// With this, the node proves to its clients who it is. Empty in the same time.
    store_ca: RwLock<Option<Arc<StoreCa>>>,
    lifetimes: Lifetimes,
    /// The tolerated difference between the clocks of two nodes.
    drift: Duration,
    clock: Arc<NodeClock>,
    /// Whether the accounts of the cluster were loaded, so that credentials can be verified.
    ready: watch::Sender<bool>,
    /// Whether this process created the token of the first user.
    created_root_token: AtomicBool,
    /// Whether the store had revocations to carry out at the start.
    had_revocations_due: bool,
}

impl fmt::Debug for Authenticator {
    /// Omits names and keys.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authenticator").finish_non_exhaustive()
    }
}

impl Authenticator {
    /// Reads the accounts from the store.
    pub fn load(
        store: &dyn Read,
        lifetimes: Lifetimes,
        drift: Duration,
        clock: Arc<NodeClock>,
    ) -> Result<Self, StoreError> {
        let accounts = stored(store, clock.read().safe)?;
        let authenticator = Self {
            directory: RwLock::default(),
            generation: watch::Sender::new(0),
            cache: Cache::new(CACHED_TOKENS),
            expiring: ExpiringCredentials::default(),
            expired: ExpiredCredentials::default(),
            recent_uses: RecentUses::default(),
            cluster_keys: OnceLock::new(),
            store_ca: RwLock::default(),
            lifetimes,
            drift,
            clock,
            ready: watch::Sender::new(false),
            created_root_token: AtomicBool::new(false),
            had_revocations_due: local::backup::must_revoke_tokens(store)?
                || !local::start_over::revocations(store)?.is_empty(),
        };
        authenticator.apply(&accounts);
        Ok(authenticator)
    }

    /// Applies committed records of accounts; other records are ignored.
    pub fn apply(&self, changes: &[(Key, Version)]) {
        let mut records = changes
            .iter()
            .filter_map(|(key, version)| Some((AccountPath::parse(key)?, key, version)));
        let Some(first) = records.next() else { return };
        let mut directory = self.directory.write().unwrap_or_else(PoisonError::into_inner);
        let mut concerns_rights = false;
        for (path, key, version) in std::iter::once(first).chain(records) {
            // A token is valid by its signature, and ends by a revocation. Its record is only for lists.
            concerns_rights |= !matches!(path, AccountPath::Token(_));
            apply(&mut directory, &path, key, version);
        }
        drop(directory);
        if concerns_rights {
            self.generation.send_modify(|generation| *generation += 1);
        }
    }

    /// Locks the directory for reading. Do not hold the guard across an `await`.
    pub fn directory(&self) -> RwLockReadGuard<'_, Directory> {
        self.directory.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a receiver that is notified of changes that can concern the rights of a caller.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.generation.subscribe()
    }

    /// Sets the keys of the cluster file, at the start and after each change of it.
    pub fn set_cluster_file(&self, file: &ClusterFile) {
        let cluster_keys = ClusterKeys::of(file);
        let current = self.cluster_keys.get_or_init(|| RwLock::new(cluster_keys.clone()));
        *current.write().unwrap_or_else(PoisonError::into_inner) = cluster_keys;
        let ca = file.ca().inspect_err(|error| tracing::error!(%error, "cannot derive the CA"));
        *self.store_ca.write().unwrap_or_else(PoisonError::into_inner) = ca.ok().map(Arc::new);
        // Signing keys may have to be sealed with a new secret.
        self.generation.send_modify(|generation| *generation += 1);
    }

    /// The certificate authority that the clients of this store trust. `None` while the node has no cluster file.
    pub fn store_ca(&self) -> Option<Arc<StoreCa>> {
        self.store_ca.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns whether this node can verify credentials.
    pub fn is_ready(&self) -> bool {
        *self.ready.borrow()
    }

    pub(crate) fn has_revocations_due(&self) -> bool {
        self.had_revocations_due && !self.is_ready()
    }

    pub(crate) fn set_ready(&self) {
        self.ready.send_replace(true);
    }

    /// Waits until this node can verify credentials.
    pub async fn ready(&self) {
        let _ = self.ready.subscribe().wait_for(|ready| *ready).await;
    }

    pub(crate) fn set_created_root_token(&self) {
        self.created_root_token.store(true, Ordering::Release);
    }

    /// Returns whether this process created the token of the first user.
    pub fn created_root_token(&self) -> bool {
        self.created_root_token.load(Ordering::Acquire)
    }

    /// Does the same as [`Self::authenticate`] for a token in the cache, without checking its signature again, and
    /// returns `None` for all others. A token of an external issuer becomes stale, since the issuer may revoke its key.
    pub fn cached(
        &self,
        token: &str,
        now: UnixMillis,
    ) -> Option<Result<Arc<AuthenticatedUser>, AuthError>> {
        self.cached_by_hash(hash(token), now)
    }

    fn cached_by_hash(
        &self,
        hash: [u8; 32],
        now: UnixMillis,
    ) -> Option<Result<Arc<AuthenticatedUser>, AuthError>> {
        // Read before the directory, so that a result is never taken for newer than it is.
        let generation = *self.generation.borrow();
        let CachedToken { generation: cached, user, until } = self.cache.get(&hash)?;
        if until.is_some_and(|until| until <= now) {
            return Some(Err(AuthError::Stale));
        }
        if cached == generation {
            let now = if user.external.is_some() { now } else { self.judged_at(&user.claims, now) };
            let period = user.claims.period().check(now, self.drift);
            return Some(period.map(|()| user).map_err(Into::into));
        }
        let current = self.with_current_rights(&user, now);
        let user = current.map(|user| self.cache(hash, CachedToken::new(user, generation, until)));
        Some(user.map_err(Into::into))
    }

    /// Verifies a token that KVS issued, and returns its user with their rights.
    pub fn authenticate(
        &self,
        token: &str,
        now: UnixMillis,
    ) -> Result<Arc<AuthenticatedUser>, AuthError> {
        self.cached(token, now).unwrap_or_else(|| self.authenticate_new(token, now))
    }

    /// Does the same as [`Self::authenticate`] for a token that is not in the cache.
    pub fn authenticate_new(
        &self,
        token: &str,
        now: UnixMillis,
    ) -> Result<Arc<AuthenticatedUser>, AuthError> {
        let generation = *self.generation.borrow();
        let user = self.verified_user(token, now)?;
        Ok(self.cache(hash(token), CachedToken::new(user, generation, None)))
    }

    fn verified_user(&self, token: &str, now: UnixMillis) -> Result<AuthenticatedUser, AuthError> {
        let (kid, claims) = self.verify(token, now)?;
        Ok(self.user_of_token(kid, claims, now)?)
    }

    fn cache(&self, hash: [u8; 32], token: CachedToken) -> Arc<AuthenticatedUser> {
        let user = token.user.clone();
        self.cache.insert(hash, token);
        user
    }

    /// Returns the user with their current rights.
    ///
    /// # Errors
    ///
    /// The token has expired or was revoked, or its user was deleted or disabled.
    pub fn with_current_rights(
        &self,
        user: &AuthenticatedUser,
        now: UnixMillis,
    ) -> Result<AuthenticatedUser, TokenError> {
        match &user.external {
            Some(external) => self.external_user(external.clone(), now),
            None => self.user_of_token(user.kid.clone(), user.claims.clone(), now),
        }
    }

    fn user_of_token(
        &self,
        kid: KeyId,
        claims: Claims,
        now: UnixMillis,
    ) -> Result<AuthenticatedUser, TokenError> {
        claims.period().check(self.judged_at(&claims, now), self.drift)?;
        let directory = self.directory();
        let rights = directory.rights(&kid, &claims, now)?;
        let name = directory.user_by_id(rights.user, now).map(|user| user.name.clone());
        let name = name.ok_or(TokenError::User)?;
        Ok(AuthenticatedUser::new(name, rights, kid, claims))
    }

    fn judged_at(&self, claims: &Claims, now: UnixMillis) -> UnixMillis {
        claims.judged_at(now, self.drift, || self.clock.read().timestamp)
    }

    /// Checks the signature and the claims of a token.
    fn verify(&self, token: &str, now: UnixMillis) -> Result<(KeyId, Claims), AuthError> {
        let cluster_keys = self.cluster_keys().ok_or(AuthError::NotReady)?;
        let token = Unverified::parse(token)?;
        let issuer = token.issuer()?;
        if issuer != ISSUER {
            return Err(TokenError::Issuer(issuer).into());
        }
        let named = token.kid().unwrap_or_default().to_owned();
        let unknown = || TokenError::UnknownKey(named.clone());
        let kid: KeyId = named.parse().map_err(|_malformed| unknown())?;
        let key = {
            let directory = self.directory();
            if directory.is_revoked(&Revoked::Key(kid.clone()), now) {
                return Err(TokenError::Revoked.into());
            }
            let key = directory.signing_key(&kid, now).ok_or_else(unknown)?;
            PublicKey::ed25519(&key.public)
        };
        let claims: Claims = token.verify(&key)?;
        let audience = cluster_keys.cluster.to_string();
        let (now, drift) = (self.judged_at(&claims, now), self.drift);
        claims.check(&Expected { issuer: ISSUER, audience: &audience, now, drift })?;
        Ok((kid, claims))
    }

    /// Returns the keys of the cluster file, or `None` while the node waits for it.
    pub fn cluster_keys(&self) -> Option<ClusterKeys> {
        let cluster_keys = self.cluster_keys.get()?;
        Some(cluster_keys.read().unwrap_or_else(PoisonError::into_inner).clone())
    }

    pub const fn lifetimes(&self) -> &Lifetimes {
        &self.lifetimes
    }

    /// Removes expired revocations from memory.
    pub(crate) fn purge_expired(&self, now: UnixMillis) {
        self.directory.write().unwrap_or_else(PoisonError::into_inner).purge_expired(now);
    }

    /// Seals the signing keys that were not sealed with every secret of the cluster, and returns them.
    pub(crate) fn resealed_keys(&self, now: UnixMillis) -> Vec<SigningKey> {
        let Some(cluster_keys) = self.cluster_keys() else { return Vec::new() };
        let directory = self.directory();
        directory.signing_keys(now).filter_map(|(_, key)| cluster_keys.resealed(key)).collect()
    }

    /// Returns whether all signing keys are sealed with every secret of the cluster.
    pub fn are_sealed(&self, now: UnixMillis) -> bool {
        self.resealed_keys(now).is_empty()
    }

    /// The claims of a token that this node has verified lately. Its record may not have arrived.
    pub(crate) fn verified_claims(&self, id: TokenId) -> Option<Claims> {
        let mut users = self.cache.iter().map(|(_, token)| token.user);
        let found = users.find(|user| user.external.is_none() && user.claims.jti == id)?;
        Some(found.claims.clone())
    }
}

impl CommitObserver for Authenticator {
    fn committed(&self, outcome: &Outcome) {
        self.apply(&outcome.system);
    }
}

/// Returns the key of a token in the cache.
pub fn hash(token: &str) -> [u8; 32] {
    *blake3::hash(token.as_bytes()).as_bytes()
}

/// The time between two readings of a clock that may have been set back.
pub(crate) fn apart(one: UnixMillis, other: UnixMillis) -> Duration {
    Duration::from_millis(one.0.abs_diff(other.0))
}

/// Reads the records of accounts. Those that have expired are omitted, except for revocations, which are identified by
/// their keys.
pub(crate) fn stored(store: &dyn Read, now: UnixMillis) -> Result<Vec<(Key, Version)>, StoreError> {
    let (start, end) = rows::system_range(key::SYSTEM)?;
    let mut cursor = store.scan(Column::Data, &start, &end);
    let mut records = Vec::new();
    while let Some((row, value)) = cursor.next()? {
        let record = rows::record_of(row)?;
        let Some(path) = AccountPath::parse(&record.key) else { continue };
        let (_, version) = kvs_storage::records::decode(row, value.to_vec())?;
        let is_absent = version.absence(now).is_some();
        if !is_absent || matches!(path, AccountPath::Revocation(_)) {
            records.push((record.key, version));
        }
    }
    Ok(records)
}

/// The accounts of a store that no node runs on.
pub(crate) fn stored_directory(store: &dyn Read, now: UnixMillis) -> Result<Directory, StoreError> {
    let mut directory = Directory::default();
    for (key, version) in stored(store, now)? {
        if let Some(path) = AccountPath::parse(&key) {
            apply(&mut directory, &path, &key, &version);
        }
    }
    Ok(directory)
}

fn apply(directory: &mut Directory, path: &AccountPath, key: &Key, version: &Version) {
    let Body::Value(value) = &version.body else { return directory.remove(path) };
    let decoded = value.bytes().map_err(|error| error.to_string());
    match decoded.and_then(|body| decode(key, &body).map_err(|error| error.to_string())) {
        Ok(record) => directory.put(version.timestamp, record),
        Err(error) => {
            tracing::error!(error, "ignoring an account record that cannot be read");
            directory.remove(path);
        }
    }
}
