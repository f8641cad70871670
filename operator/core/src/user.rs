//! Decides the next step of a `KvsUser`.
//!
//! An annotation of the `KvsUser` records its user in the cluster: before the user is created, the current
//! time of the node; afterwards, the user's id. So a user that others created is never taken over, and one is
//! recognized even if the operator was killed right after creating it.
//! It is not in the status, which a restored object may lack.
//!
//! A `KvsUser` that is created again has no annotation, and a restored store may have an earlier user of the same
//! name. So the store has [`Record`]s of all `KvsUser`s that claim the user.

pub mod claims;
mod deletion;
mod metadata;
mod record;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use kube_core::ResourceExt as _;
use kvs_types::{Scope, ScopeSet, UnixMillis};
use serde_json::Value;
use uuid::Uuid;

use self::claims::{Change, Sites};
use crate::crd::{KvsCluster, KvsUser, KvsUserStatus};
use crate::ready::{ReadyCondition, awaiting_owner};
use crate::status::time;

pub use self::record::{Claim, IssuedToken, Record, Records};

/// Finalizer that keeps a `KvsUser` until the access that it gave has ended.
pub const FINALIZER: &str = "kvs.kalzu.dev/user";
/// Annotation of a `KvsUser` that records its user, see [`Ownership`].
pub const OWNERSHIP: &str = "kvs.kalzu.dev/user-id";
/// Annotation of a Secret: id of the token.
pub const TOKEN_ID: &str = "kvs.kalzu.dev/token-id";
/// Annotation of a Secret: hash of its content.
pub const TOKEN_HASH: &str = "kvs.kalzu.dev/token-hash";

/// State of the user in the cluster and of its Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedUser {
    /// Time of the node that answered.
    pub node_now: UnixMillis,
    /// The user with this name.
    pub account: Option<Account>,
    pub secret: SecretState,
    /// The token in the Secret, if the cluster accepts it.
    pub token: Option<Token>,
    /// The ids of all valid tokens of the user. They are listed only while the `KvsUser` is being deleted.
    pub all_tokens: BTreeSet<Uuid>,
    /// The groups of the spec that do not exist.
    pub missing_groups: Vec<String>,
    /// For a ServiceAccount: why the cluster cannot verify its tokens.
    pub verification_problem: Option<String>,
    pub sites: Sites,
    /// Whether this site creates and changes the user. Other sites only have a token of their own.
    pub is_owner_site: bool,
    /// Another `KvsUser` at this site that sets the user's permissions, see [`is_managed_by`].
    pub manager: Option<String>,
    /// Whether any `KvsUser` at this site [asks for](claims::asks_for) the user.
    pub is_asked_for: bool,
}

/// How a cluster is configured to verify the tokens of a `KvsUser`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    /// By the setting `kubernetes`. Only a node can find out whether that works.
    Kubernetes,
    /// By the cluster's own keys, or by an issuer in the setting `oidc` that covers the user's name.
    Other,
    /// The user is a ServiceAccount, and no setting accepts its tokens.
    Missing,
}

pub fn verification(user: &KvsUser, cluster: &KvsCluster) -> Verification {
    if user.spec.service_account.is_none() {
        return Verification::Other;
    }
    let config = &cluster.spec.config;
    if config.accepts_service_accounts() {
        return Verification::Kubernetes;
    }
    let mut issuers = config.0.get("oidc").and_then(Value::as_array).into_iter().flatten();
    let covers = |prefix: &str| name(user).starts_with(prefix);
    if issuers.any(|issuer| issuer["prefix"].as_str().is_some_and(covers)) {
        Verification::Other
    } else {
        Verification::Missing
    }
}

/// A user account in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    pub id: Uuid,
    pub name: String,
    pub scopes: Vec<String>,
    pub groups: Vec<String>,
    /// Its tokens are rejected.
    pub disabled: bool,
    pub created: UnixMillis,
    pub records: Records,
}

impl Account {
    fn has(&self, record: &Record) -> bool {
        self.records.contains_key(record)
    }

    /// Whether a `KvsUser` has created it.
    fn is_managed(&self) -> bool {
        self.records
            .keys()
            .any(|it| it.is_of_owner() || matches!(it, Record::Released | Record::ManagedAt(_)))
    }

    fn has_owner(&self) -> bool {
        self.records.keys().any(Record::is_of_owner)
    }

    const fn has_permissions(&self) -> bool {
        !self.scopes.is_empty() || !self.groups.is_empty()
    }

    /// Whether the next `KvsUser` takes it over. If it has permissions that no site needs, a person has done so.
    fn is_vacant(&self, sites: &Sites) -> bool {
        let is_used = sites
            .others
            .iter()
            .chain([&sites.own])
            .any(|site| self.has(&Record::UsedAt(site.clone())));
        let is_left = |record: &Record| match record {
            Record::Released => !self.has_permissions() || is_used,
            other => matches!(other, Record::ManagedAt(_)),
        };
        !self.has_owner() && self.records.keys().any(is_left)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretState {
    Absent,
    /// Not created for this `KvsUser`.
    Foreign,
    /// Unchanged since it was written.
    Intact,
    /// Edited by others, or left by an earlier `KvsUser`.
    Modified,
}

/// A token as the cluster knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token {
    pub id: Uuid,
    pub user: Uuid,
    pub issued: UnixMillis,
    pub expires: UnixMillis,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UserDecision {
    Run(UserStep),
    /// Nothing to do; report this.
    Report(ReadyCondition),
}

pub fn name(user: &KvsUser) -> String {
    let own = |name: &Option<String>| name.clone().unwrap_or_default();
    match (&user.spec.user_name, &user.spec.service_account) {
        (Some(name), _) => name.clone(),
        (None, None) => own(&user.metadata.name),
        (None, Some(account)) => {
            let namespace = account.namespace.as_ref().or(user.metadata.namespace.as_ref());
            let namespace = namespace.map_or("default", String::as_str);
            format!("system:serviceaccount:{namespace}:{}", account.name)
        }
    }
}

/// Whether both have the same user, and `other` decides about its permissions. Otherwise, each would keep undoing the
/// changes of the other.
pub fn is_managed_by(user: &KvsUser, other: &KvsUser) -> bool {
    let rank =
        |of: &KvsUser| (of.spec.adopt, of.metadata.creation_timestamp.clone(), of.name_any());
    other.metadata.namespace == user.metadata.namespace
        && other.spec.cluster == user.spec.cluster
        && has_finalizer(other)
        && !is_deleting(other)
        && name(other) == name(user)
        && rank(other) < rank(user)
}

/// Whether a change of this `KvsCluster` is a reason to reconcile the `KvsUser`. The many steps of an operation are none
/// while pods serve.
pub fn is_affected_by(user: &KvsUser, cluster: &KvsCluster) -> bool {
    user.metadata.namespace == cluster.metadata.namespace
        && user.spec.cluster == cluster.name_any()
        && cluster.status.as_ref().is_none_or(|it| it.operation.is_none() || it.ready_replicas == 0)
}

/// Decides what to do if there is no such cluster. If it returns with its disks, [`claims::sweep`] ends the access.
pub fn without_cluster(user: &KvsUser) -> UserDecision {
    if is_deleting(user) && has_finalizer(user) {
        return UserDecision::Run(UserStep::RemoveFinalizer);
    }
    let cluster = &user.spec.cluster;
    let message = format!("there is no KvsCluster {cluster} in this namespace");
    UserDecision::Report(ReadyCondition::not_ready("ClusterAbsent", message))
}

pub fn next(user: &KvsUser, observed: &ObservedUser) -> UserDecision {
    let account = observed.account.as_ref();
    let ours = account.and_then(|account| {
        let ownership = owner_of(user, account, &observed.sites)?;
        Some(if observed.is_owner_site { ownership } else { Ownership::Adopted(account.id) })
    });
    let owns = matches!(ours, Some(Ownership::User(_)));
    let claim = Claim { site: observed.sites.own.clone(), name: user.name_any(), owns };
    if is_deleting(user) {
        return match (has_finalizer(user), ours.and(account)) {
            (false, _) => {
                UserDecision::Report(ReadyCondition::not_ready("Leaving", "it is being deleted"))
            }
            (true, Some(account)) => UserDecision::Run(deletion::next(observed, account, &claim)),
            (true, None) => UserDecision::Run(UserStep::RemoveFinalizer),
        };
    }
    let scopes = match scopes(user) {
        Ok(scopes) => scopes,
        Err(message) => {
            return UserDecision::Report(ReadyCondition::not_ready("InvalidScope", message));
        }
    };
    let is = ours.unwrap_or(Ownership::CreatedSince(observed.node_now));
    match (account, ours, ownership(user)) {
        (_, None, _) if !observed.is_owner_site => leave_to_owner(user, "create the user"),
        (Some(_), None, _) => UserDecision::Report(name_taken(user)),
        (None, _, Some(Ownership::CreatedSince(_))) if has_finalizer(user) => {
            UserDecision::Run(UserStep::CreateUser)
        }
        (Some(account), _, Some(mark)) if has_finalizer(user) && mark == is => {
            match update_records(observed, account, &claim) {
                Some(step) => UserDecision::Run(step),
                None => update_account(user, observed, account, scopes),
            }
        }
        _ => UserDecision::Run(UserStep::RecordOwnership(is)),
    }
}

/// How the user belongs to this `KvsUser`, if it does: created for it, or taken over by `spec.adopt`.
fn owner_of(user: &KvsUser, account: &Account, sites: &Sites) -> Option<Ownership> {
    let (created, adopted) = (Ownership::User(account.id), Ownership::Adopted(account.id));
    // Earlier operators recorded an adopted user like a created one.
    let is_older = Some(time(account.created)) < user.metadata.creation_timestamp;
    let is_recorded = account.records.keys().any(|record| {
        matches!(record, Record::Owned(name) | Record::Claim(Claim { name, owns: true, .. }) if *name == user.name_any())
    });
    match ownership(user) {
        // One that adopts leaves the user vacant, or the `KvsUser` that it shared the user with could not return.
        _ if is_recorded || !user.spec.adopt && account.is_vacant(sites) => Some(created),
        Some(mark) if mark == created && user.spec.adopt && is_older => Some(adopted),
        Some(mark) if mark == created || mark == adopted => Some(mark),
        Some(Ownership::CreatedSince(at)) if account.created >= at => Some(created),
        // A deleted `KvsUser` takes no user over.
        _ => (user.spec.adopt && !is_deleting(user)).then_some(adopted),
    }
}

/// Records what a deletion needs to know, here and at other sites. That comes before all changes, which may keep failing.
fn update_records(observed: &ObservedUser, account: &Account, claim: &Claim) -> Option<UserStep> {
    let mut changes = vec![Change::Record(Record::Claim(claim.clone()))];
    changes.extend(claim.owns.then(|| Change::Record(Record::Owned(claim.name.clone()))));
    let is_shared = account.has_owner() || account.is_vacant(&observed.sites);
    if observed.is_owner_site && !claim.owns && is_shared {
        changes.push(Change::Record(Record::ManagedAt(claim.site.clone())));
    }
    changes.push(if observed.is_owner_site {
        Change::Unrecord(Record::Released)
    } else {
        Change::Record(Record::UsedAt(claim.site.clone()))
    });
    let changes = claims::effective(account, changes);
    if !changes.is_empty() {
        return Some(UserStep::Change(changes));
    }
    // Its role or the name of its site has changed, or the site of that claim was removed.
    let is_outdated = |other: &&Claim| other.name == claim.name && *other != claim;
    if let Some(outdated) = observed.sites.claims(&account.records).find(is_outdated) {
        return Some(UserStep::Change(claims::withdraw(account, &observed.sites, outdated)));
    }
    update_token_records(observed, account, claim).map(UserStep::Change)
}

/// Records the token in the Secret, and meanwhile removes the records of the tokens that have expired.
fn update_token_records(
    observed: &ObservedUser,
    account: &Account,
    claim: &Claim,
) -> Option<Vec<Change>> {
    let own = || observed.sites.tokens(&account.records).filter(|it| it.name == claim.name);
    let Token { id, expires, .. } = observed
        .token
        .filter(|token| token.user == account.id && own().all(|it| it.id != token.id))?;
    let new = IssuedToken { site: claim.site.clone(), name: claim.name.clone(), id, expires };
    let expired = own().filter(|it| it.expires <= observed.node_now);
    let obsolete = expired.map(|it| Change::Unrecord(Record::Token(it.clone())));
    Some(obsolete.chain([Change::Record(Record::Token(new))]).collect())
}

/// Brings the account in line with the spec. Permissions are removed before others are added.
fn update_account(
    user: &KvsUser,
    observed: &ObservedUser,
    account: &Account,
    scopes: Vec<String>,
) -> UserDecision {
    let wanted: BTreeSet<&String> = user.spec.groups.iter().collect();
    let has: BTreeSet<&String> = account.groups.iter().collect();
    let has_scopes = sorted(&scopes) == sorted(&account.scopes);
    let needs_token = user.spec.token.is_some()
        && observed.secret != SecretState::Foreign
        && needs_new_token(observed, account);
    let differs = !has_scopes || has != wanted;
    let decides = observed.is_owner_site && observed.manager.is_none();
    // Another site never changes permissions that exist: the owner may have narrowed them before its `KvsUser` was deleted.
    let may_restore = if decides {
        !has_scopes
    } else {
        differs && observed.manager.is_none() && account.has(&Record::Released)
    };
    if may_restore && !account.has_permissions() && observed.missing_groups.is_empty() {
        return UserDecision::Run(UserStep::RestorePermissions(scopes, user.spec.groups.clone()));
    }
    if !decides && differs {
        // A token is renewed during a partition, but the first one waits for the right permissions.
        return if needs_token && observed.secret != SecretState::Absent {
            UserDecision::Run(UserStep::IssueToken)
        } else if let Some(manager) = &observed.manager {
            UserDecision::Report(managed_by(user, manager))
        } else {
            leave_to_owner(user, "change the user's scopes or groups")
        };
    }
    if !has_scopes {
        return UserDecision::Run(UserStep::SetScopes(scopes));
    }
    if let Some(group) = has.difference(&wanted).next() {
        return UserDecision::Run(UserStep::LeaveGroup((*group).clone()));
    }
    if needs_token {
        return UserDecision::Run(UserStep::IssueToken);
    }
    if let Some(group) = wanted.difference(&has).find(|it| !observed.missing_groups.contains(it)) {
        return UserDecision::Run(UserStep::JoinGroup((*group).clone()));
    }
    if let Some(group) = observed.missing_groups.first() {
        let message = format!("there is no group {group}; add it to spec.groups of the KvsCluster");
        return UserDecision::Report(ReadyCondition::not_ready("GroupAbsent", message));
    }
    UserDecision::Report(ready_condition(user, observed, account))
}

fn leave_to_owner(user: &KvsUser, change: &str) -> UserDecision {
    UserDecision::Report(awaiting_owner(user.spec.owner_site.as_deref(), change))
}

/// Whether the Secret needs a new token.
fn needs_new_token(observed: &ObservedUser, account: &Account) -> bool {
    let good = |token: &Token| {
        let phase = token.expires.0.saturating_sub(token.issued.0);
        let left = token.expires.0.saturating_sub(observed.node_now.0);
        token.user == account.id && left > phase / 3
    };
    observed.secret != SecretState::Intact || !observed.token.as_ref().is_some_and(good)
}

fn ready_condition(user: &KvsUser, observed: &ObservedUser, account: &Account) -> ReadyCondition {
    let secret = user.spec.token.as_ref().map(|token| token.secret_name.as_str());
    match (secret, &observed.secret) {
        _ if account.disabled => {
            let name = name(user);
            let message = format!(
                "{name} is disabled on the cluster; enable it with `kvs user enable {name}`"
            );
            ReadyCondition::not_ready("Disabled", message)
        }
        (Some(secret), SecretState::Foreign) => ReadyCondition::not_ready(
            "SecretTaken",
            format!(
                "Secret {secret} exists and was not created by this KvsUser; delete it, or choose another name"
            ),
        ),
        _ => match &observed.verification_problem {
            Some(why) => {
                let cluster = &user.spec.cluster;
                let message =
                    format!("{cluster} cannot verify the tokens of ServiceAccounts: {why}");
                ReadyCondition::not_ready("TokensUnverifiable", message)
            }
            None => ReadyCondition::ready("AsAsked"),
        },
    }
}

fn name_taken(user: &KvsUser) -> ReadyCondition {
    let (name, cluster) = (name(user), &user.spec.cluster);
    let message = format!(
        "{cluster} has a user {name} that this KvsUser did not create; choose another name, or set \
         spec.adopt to take it over"
    );
    ReadyCondition::not_ready("UserTaken", message)
}

fn managed_by(user: &KvsUser, manager: &str) -> ReadyCondition {
    let message = format!(
        "the KvsUser {manager} sets the scopes and groups of the user {}, and they differ from these; give both the \
         same, or choose another name",
        name(user)
    );
    ReadyCondition::not_ready("UserTaken", message)
}

/// Normalized scopes: the cluster omits those that others include.
fn scopes(user: &KvsUser) -> Result<Vec<String>, String> {
    let read =
        user.spec.scopes.iter().map(|text| {
            text.parse::<Scope>().map_err(|error| format!("spec.scopes: {text}: {error}"))
        });
    Ok(read.collect::<Result<ScopeSet, String>>()?.into())
}

fn sorted(texts: &[String]) -> BTreeSet<&String> {
    texts.iter().collect()
}

fn ownership(user: &KvsUser) -> Option<Ownership> {
    user.metadata.annotations.as_ref()?.get(OWNERSHIP)?.parse().ok()
}

pub fn is_deleting(user: &KvsUser) -> bool {
    user.metadata.deletion_timestamp.is_some()
}

pub fn has_finalizer(user: &KvsUser) -> bool {
    user.metadata.finalizers.iter().flatten().any(|one| one == FINALIZER)
}

/// Equals the previous status if nothing changed.
pub fn status(
    user: &KvsUser,
    ready: &ReadyCondition,
    ends: Option<UnixMillis>,
    now: UnixMillis,
) -> KvsUserStatus {
    let before = user.status.clone().unwrap_or_default();
    let generation = user.metadata.generation;
    KvsUserStatus {
        conditions: vec![ready.condition(&before.conditions, generation, now)],
        observed_generation: generation,
        message: ready.status_message(),
        user: Some(name(user)),
        token_ends: ends.map(time).or(before.token_ends),
    }
}

/// The user that belongs to a `KvsUser`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// The one with this name that was created at or after this time.
    CreatedSince(UnixMillis),
    /// Created for it, or for an earlier one. Its permissions end with the `KvsUser`.
    User(Uuid),
    /// Taken over by `spec.adopt`. If a person has created it, it keeps its permissions when the `KvsUser` is deleted.
    Adopted(Uuid),
}

impl fmt::Display for Ownership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CreatedSince(at) => write!(f, "since-{}", at.0),
            Self::User(id) => id.fmt(f),
            Self::Adopted(id) => write!(f, "adopted-{id}"),
        }
    }
}

impl FromStr for Ownership {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let since = text.strip_prefix("since-").and_then(|at| at.parse().ok());
        let is = || text.parse().ok().map(Self::User);
        let adopted = || text.strip_prefix("adopted-")?.parse().ok().map(Self::Adopted);
        since.map(|at| Self::CreatedSince(UnixMillis(at))).or_else(is).or_else(adopted).ok_or(())
    }
}

/// The next step for a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UserStep {
    /// Adds the finalizer, and records the user or the current time.
    RecordOwnership(Ownership),
    /// Without scopes, so that no access exists before its claim.
    CreateUser,
    SetScopes(Vec<String>),
    LeaveGroup(String),
    IssueToken,
    JoinGroup(String),
    Change(Vec<Change>),
    /// Gives scopes and groups to a user that has neither. It takes several requests, and if it is interrupted, only the owner
    /// site completes it: to the others, the result looks like permissions that the owner has narrowed.
    RestorePermissions(Vec<String>, Vec<String>),
    RemoveFinalizer,
}

impl fmt::Display for UserStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RecordOwnership(_) => f.write_str("record the owner of the user"),
            Self::CreateUser => f.write_str("create the user"),
            Self::SetScopes(scopes) if scopes.is_empty() => f.write_str("remove its scopes"),
            Self::SetScopes(scopes) => write!(f, "set its scopes to {}", scopes.join(", ")),
            Self::LeaveGroup(group) => write!(f, "remove it from group {group}"),
            Self::IssueToken => f.write_str("store a new token in the Secret"),
            Self::JoinGroup(group) => write!(f, "add it to group {group}"),
            Self::Change(changes) => f.write_str(&claims::describe(changes)),
            Self::RestorePermissions(..) => f.write_str("set its scopes and groups"),
            Self::RemoveFinalizer => f.write_str("remove the finalizer"),
        }
    }
}
