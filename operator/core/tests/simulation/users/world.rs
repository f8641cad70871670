//! Three sites with `KvsUser`s for one user. Each has a copy of the accounts, in which the last write of a field wins.

use std::collections::{BTreeMap, BTreeSet};

use kvs_operator_core::crd::KvsUser;
use kvs_operator_core::status::time;
use kvs_operator_core::user::claims::{self, Change, Sites};
use kvs_operator_core::user::{
    self, Account, FINALIZER, OWNERSHIP, ObservedUser, Record, SecretState, Token, UserDecision,
    UserStep,
};
use kvs_types::UnixMillis;
use serde_json::json;
use uuid::Uuid;

pub(super) const OWNER: &str = "fra";
pub(super) const SITES: [&str; 3] = [OWNER, "iad", "sin"];
pub(super) const TTL: u64 = 24 * 60 * 60 * 1_000;
pub(super) const ID: Uuid = Uuid::max();

pub(super) type Site = &'static str;
/// The site and the name of a `KvsUser`.
pub(super) type Name = (Site, &'static str);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Row {
    Scopes,
    Membership(String),
    Group(String),
    /// With the time of its creation, which is also its id, and the `KvsUser` that has issued it.
    Token(u64, Name),
}

/// The time of a write, and the scopes of the row unless it is deleted.
type Version = (u64, Option<Vec<String>>);

#[derive(Debug)]
pub(super) struct Manifest {
    pub(super) user: KvsUser,
    pub(super) secret: Option<Uuid>,
}

#[derive(Debug, Default)]
pub(super) struct World {
    pub(super) now: u64,
    pub(super) manifests: BTreeMap<Name, Manifest>,
    pub(super) cut_off: BTreeSet<Site>,
    pub(super) removed: BTreeSet<Site>,
    /// The operator is killed after this number of writes in one step.
    pub(super) writes_left: Option<usize>,
    created: Option<u64>,
    stores: BTreeMap<Site, BTreeMap<Row, Version>>,
}

impl World {
    /// The `KvsUser` named `audit` adopts the user.
    pub(super) fn apply(&mut self, at: Name, scope: &str) {
        let spec = json!({
            "cluster": "db", "userName": "cart", "groups": ["staff"], "token": { "secretName": at.1 }, "adopt": at.1 == "audit",
        });
        let user = KvsUser::new(at.1, serde_json::from_value(spec).unwrap());
        self.manifests.entry(at).or_insert(Manifest { user, secret: None }).user.spec.scopes =
            vec![scope.into()];
    }

    pub(super) fn delete(&mut self, at: Name) {
        match self.manifests.get_mut(&at) {
            Some(Manifest { user, .. }) if user::has_finalizer(user) => {
                user.metadata.deletion_timestamp = Some(time(UnixMillis(self.now)));
            }
            _ => drop(self.manifests.remove(&at)),
        }
    }

    pub(super) fn write(&mut self, site: Site, row: Row, value: Option<Vec<String>>) {
        if self.writes_left != Some(0) {
            self.writes_left = self.writes_left.map(|left| left - 1);
            self.now += 1;
            self.stores.entry(site).or_default().insert(row, (self.now, value));
        }
    }

    pub(super) fn replicate(&mut self) {
        let linked = || SITES.into_iter().filter(|site| !self.cut_off.contains(site));
        let mut all: Vec<_> =
            linked().filter_map(|site| self.stores.remove(site)).flatten().collect();
        all.sort_by_key(|(_, (at, _))| *at);
        self.stores.extend(linked().map(|site| (site, all.iter().cloned().collect())));
    }

    fn rows(&self, site: Site) -> impl Iterator<Item = (&Row, u64, &Vec<String>)> {
        let rows = self.stores.get(site).into_iter().flatten();
        rows.filter_map(|(row, (at, value))| Some((row, *at, value.as_ref()?)))
    }

    pub(super) fn account(&self, site: Site) -> Option<Account> {
        let scopes = self.rows(site).find(|(row, ..)| **row == Row::Scopes)?.2.clone();
        let (mut groups, mut records) = (Vec::new(), BTreeMap::new());
        for (row, at, scopes) in self.rows(site) {
            match row {
                Row::Membership(group) => groups.push(group.clone()),
                Row::Group(name) => {
                    records.extend(Record::of_group(name, scopes).map(|it| (it.1, UnixMillis(at))));
                }
                Row::Scopes | Row::Token(..) => {}
            }
        }
        let created = UnixMillis(self.created?);
        Some(Account {
            id: ID,
            name: "cart".into(),
            scopes,
            groups,
            disabled: false,
            created,
            records,
        })
    }

    /// The valid tokens.
    pub(super) fn tokens(&self, site: Site) -> BTreeMap<Uuid, (u64, Name)> {
        let valid = self.rows(site).filter_map(|(row, ..)| match *row {
            Row::Token(at, issuer) if self.now < at + TTL => {
                Some((Uuid::from_u128(at.into()), (at, issuer)))
            }
            _ => None,
        });
        valid.collect()
    }

    pub(super) fn sites(&self, own: Site) -> Sites {
        let others = SITES.into_iter().filter(|site| *site != own && !self.removed.contains(site));
        Sites { own: own.into(), others: others.map(str::to_owned).collect() }
    }

    fn users(&self, site: Site) -> Vec<KvsUser> {
        self.manifests
            .iter()
            .filter(|(at, _)| at.0 == site)
            .map(|(_, it)| it.user.clone())
            .collect()
    }

    pub(super) fn decide(&self, at: Name) -> Option<UserDecision> {
        let Manifest { user, secret } = self.manifests.get(&at)?;
        let (tokens, users) = (self.tokens(at.0), self.users(at.0));
        let token = |id| {
            let at = tokens.get(&id)?.0;
            Some(Token { id, user: ID, issued: UnixMillis(at), expires: UnixMillis(at + TTL) })
        };
        let observed = ObservedUser {
            node_now: UnixMillis(self.now),
            account: self.account(at.0),
            secret: secret.map_or(SecretState::Absent, |_| SecretState::Intact),
            token: secret.and_then(token),
            all_tokens: tokens.keys().copied().collect(),
            missing_groups: Vec::new(),
            verification_problem: None,
            sites: self.sites(at.0),
            is_owner_site: at.0 == OWNER,
            is_asked_for: users.iter().any(|other| claims::asks_for(other, "cart")),
            manager: users
                .into_iter()
                .find(|it| user::is_managed_by(user, it))
                .and_then(|it| it.metadata.name),
        };
        Some(user::next(user, &observed))
    }

    /// Reconciles a `KvsUser`; returns whether it had a step.
    pub(super) fn step(&mut self, at: Name) -> bool {
        let Some(UserDecision::Run(step)) = self.decide(at) else { return false };
        let Manifest { user, secret } = self.manifests.get_mut(&at).unwrap();
        let (site, annotations) = (at.0, user.metadata.annotations.get_or_insert_default());
        match step {
            UserStep::RecordOwnership(mark) => {
                annotations.insert(OWNERSHIP.into(), mark.to_string());
                user.metadata.finalizers = Some(vec![FINALIZER.into()]);
            }
            UserStep::RemoveFinalizer => drop(self.manifests.remove(&at)),
            UserStep::CreateUser => {
                assert_eq!(self.created.replace(self.now), None, "the user is created again");
                self.write(site, Row::Scopes, Some(Vec::new()));
            }
            UserStep::SetScopes(scopes) => self.write(site, Row::Scopes, Some(scopes)),
            UserStep::RestorePermissions(scopes, groups) => {
                self.write(site, Row::Scopes, Some(scopes));
                for group in groups {
                    self.write(site, Row::Membership(group), Some(Vec::new()));
                }
            }
            UserStep::JoinGroup(group) => {
                self.write(site, Row::Membership(group), Some(Vec::new()));
            }
            UserStep::LeaveGroup(group) => self.write(site, Row::Membership(group), None),
            UserStep::Change(changes) => self.change(site, &changes),
            UserStep::IssueToken => {
                *secret = Some(Uuid::from_u128(self.now.into()));
                self.write(site, Row::Token(self.now, at), Some(Vec::new()));
            }
        }
        true
    }

    /// Reconciles the cluster of a site; returns whether that changed anything.
    pub(super) fn sweep(&mut self, site: Site) -> bool {
        let (sites, users) = (self.sites(site), self.users(site));
        let account =
            self.account(site).filter(|it| claims::is_unsettled(ID, &it.records, &sites, &users));
        let Some(account) = account.filter(|_| !self.removed.contains(site)) else { return false };
        let changes = claims::sweep(&account, &sites, &users);
        self.change(site, &changes);
        !changes.is_empty()
    }

    pub(super) fn change(&mut self, site: Site, changes: &[Change]) {
        for change in changes {
            match change {
                Change::Record(it) => self.write(site, Row::Group(it.group(ID)), Some(it.scopes())),
                Change::Unrecord(it) => self.write(site, Row::Group(it.group(ID)), None),
                Change::RevokeToken(id) => self.revoke(site, |it| it == id),
                Change::RevokeAllTokens => self.revoke(site, |_| true),
                Change::RemovePermissions => {
                    self.write(site, Row::Scopes, Some(Vec::new()));
                    for group in self.account(site).unwrap().groups {
                        self.write(site, Row::Membership(group), None);
                    }
                }
            }
        }
    }

    fn revoke(&mut self, site: Site, is_revoked: impl Fn(&Uuid) -> bool) {
        for (_, (at, issuer)) in self.tokens(site).into_iter().filter(|(id, _)| is_revoked(id)) {
            self.write(site, Row::Token(at, issuer), None);
        }
    }

    /// Gives each reconciler one turn; returns whether any had a step.
    pub(super) fn round(&mut self) -> bool {
        self.replicate();
        let names: Vec<Name> = self.manifests.keys().copied().collect();
        let steps = names.into_iter().filter(|at| self.step(*at)).count();
        SITES.map(|site| self.sweep(site)).contains(&true) || steps > 0
    }

    pub(super) fn settle(&mut self) {
        assert!((0..100).any(|_| !self.round()), "the operators undo each other's steps");
    }

    pub(super) fn has_permissions(&self, scope: &str) -> bool {
        self.account(OWNER).is_some_and(|it| it.scopes == [scope] && it.groups == ["staff"])
    }

    /// Whether the clients of a `KvsUser` have the access that it describes.
    pub(super) fn serves(&self, at: Name) -> bool {
        let Manifest { user, secret } = &self.manifests[&at];
        self.has_permissions(&user.spec.scopes[0])
            && secret.is_some_and(|id| self.tokens(at.0).contains_key(&id))
    }

    pub(super) fn has_no_access(&self) -> bool {
        self.account(OWNER).is_none_or(|it| it.scopes.is_empty() && it.groups.is_empty())
            && self.tokens(OWNER).is_empty()
    }
}
