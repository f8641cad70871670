//! `KvsUser`s that are applied and deleted at the sites of one store, whose operators take turns.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const OWNER: &str = "fra";
const SITES: [&str; 3] = [OWNER, "iad", "sin"];
const TTL: u64 = 90_000;

/// A `KvsUser` with the token in its Secret.
struct Manifest {
    user: KvsUser,
    secret: Option<Uuid>,
}

#[derive(Default)]
struct World {
    now: u64,
    account: Option<Account>,
    /// The groups that are records.
    groups: BTreeSet<String>,
    /// The valid tokens, each with the site that has issued it.
    tokens: BTreeMap<Uuid, (Token, &'static str)>,
    manifests: BTreeMap<&'static str, Manifest>,
    ids: u128,
}

impl World {
    fn new_id(&mut self) -> Uuid {
        self.ids += 1;
        Uuid::from_u128(self.ids)
    }

    fn apply(&mut self, site: &'static str, name: &str) {
        let spec = json!({
            "userName": "cart", "scopes": ["read"], "groups": ["staff"], "token": { "secretName": "s" },
        });
        let mut user = user(None, spec);
        user.metadata.name = Some(name.to_owned());
        self.manifests.entry(site).or_insert(Manifest { user, secret: None });
    }

    fn delete(&mut self, site: &'static str) {
        match self.manifests.get_mut(site) {
            Some(manifest) if has_finalizer(&manifest.user) => {
                manifest.user.metadata.deletion_timestamp = Some(time(NOW));
            }
            _ => drop(self.manifests.remove(site)),
        }
    }

    fn pass(&mut self, millis: u64) {
        self.now += millis;
        let now = UnixMillis(self.now);
        self.tokens.retain(|_, (token, _)| now < token.expires);
    }

    fn decide(&self, site: &'static str) -> Option<UserDecision> {
        let Manifest { user, secret } = self.manifests.get(site)?;
        let account = self.account.clone().map(|account| {
            let exists = |record: &Record| self.groups.contains(&record.group(user, account.id));
            Account {
                records: Record::all(SITES.map(str::to_owned)).filter(exists).collect(),
                ..account
            }
        });
        let observed = ObservedUser {
            node_now: UnixMillis(self.now),
            secret: secret.map_or(SecretState::Absent, |_| SecretState::Intact),
            token: secret.and_then(|id| Some(self.tokens.get(&id)?.0)),
            all_tokens: self.tokens.keys().copied().collect(),
            site: Some(site.to_owned()),
            is_owner_site: site == OWNER,
            manager: None,
            ..observed(account)
        };
        Some(next(user, &observed))
    }

    /// Returns whether the operator of the site had a step.
    fn step(&mut self, site: &'static str) -> bool {
        let Some(UserDecision::Run(step)) = self.decide(site) else { return false };
        let (id, now) = (self.new_id(), UnixMillis(self.now));
        let Manifest { user, secret } = self.manifests.get_mut(site).unwrap();
        let annotations = user.metadata.annotations.get_or_insert_default();
        match (step, &mut self.account) {
            (UserStep::RecordOwnership(mark), _) => {
                annotations.insert(OWNERSHIP.into(), mark.to_string());
                user.metadata.finalizers = Some(vec![FINALIZER.into()]);
            }
            (UserStep::RecordTokens(issued), _) => {
                annotations.insert(ISSUED.into(), issued.to_string());
            }
            (UserStep::RemoveFinalizer, _) => drop(self.manifests.remove(site)),
            (UserStep::RevokeTokens(ids), _) => self.tokens.retain(|id, _| !ids.contains(id)),
            (UserStep::CreateUser(scopes), none @ None) => {
                *none = Some(Account { scopes, ..account(id, now.0) });
            }
            (UserStep::SetScopes(scopes), Some(account)) => account.scopes = scopes,
            (UserStep::SetPermissions(scopes, groups), Some(account)) => {
                (account.scopes, account.groups) = (scopes, groups);
            }
            (UserStep::JoinGroup(group), Some(account)) => account.groups.push(group),
            (UserStep::Record(record), Some(account)) => {
                assert!(self.groups.insert(record.group(user, account.id)));
            }
            (UserStep::Unrecord(record), Some(account)) => {
                assert!(self.groups.remove(&record.group(user, account.id)));
            }
            (UserStep::IssueToken, Some(account)) => {
                let token =
                    Token { id, user: account.id, issued: now, expires: UnixMillis(now.0 + TTL) };
                self.tokens.insert(id, (token, site));
                *secret = Some(id);
            }
            (step, account) => panic!("{step} with {account:?}"),
        }
        true
    }

    fn settle(&mut self) {
        let is_quiet = (0..100).any(|_| SITES.map(|site| self.step(site)) == [false; 3]);
        assert!(is_quiet, "the operators undo each other's steps");
    }

    fn has_permissions(&self) -> bool {
        self.account.as_ref().is_some_and(|it| it.scopes == ["read"] && it.groups == ["staff"])
    }

    fn serves(&self, site: &str) -> bool {
        let secret = self.manifests.get(site).and_then(|manifest| manifest.secret);
        self.has_permissions() && secret.is_some_and(|id| self.tokens.contains_key(&id))
    }

    fn has_no_access(&self) -> bool {
        let is_bare = |it: &Account| it.scopes.is_empty() && it.groups.is_empty();
        self.account.as_ref().is_none_or(is_bare) && self.tokens.is_empty()
    }
}

#[test]
fn a_reinstalled_user_is_the_same_also_under_another_name() {
    let mut world = World::default();
    let mut ids = BTreeSet::new();
    for name in ["cart", "cart", "cart-v2"] {
        world.apply(OWNER, name);
        world.settle();
        assert!(world.serves(OWNER), "{name}");
        ids.insert(world.account.as_ref().unwrap().id);
        world.delete(OWNER);
        world.settle();
        assert!(world.manifests.is_empty() && world.has_no_access());
    }
    assert_eq!((ids.len(), world.groups.len()), (1, 1));
}

#[test]
fn a_deletion_revokes_the_replaced_tokens_of_its_site_and_none_of_another() {
    for (deleted, other) in [(OWNER, "iad"), ("iad", OWNER)] {
        let mut world = World::default();
        for site in [deleted, other] {
            world.apply(site, "cart");
        }
        world.settle();
        world.pass(TTL * 3 / 4);
        world.settle();
        assert_eq!(world.tokens.len(), 4);
        // A deletion in the foreground removes the Secret first.
        world.manifests.get_mut(deleted).unwrap().secret = None;
        world.delete(deleted);
        while world.step(deleted) {
            assert!(world.serves(other));
        }
        let issuers: Vec<&str> = world.tokens.values().map(|(_, site)| *site).collect();
        assert_eq!(issuers, [other; 2]);
    }
}

#[test]
fn a_deletion_at_the_owner_does_not_let_another_site_widen_the_permissions() {
    let mut world = World::default();
    for site in [OWNER, "iad"] {
        world.apply(site, "cart");
    }
    world.settle();
    world.manifests.get_mut("iad").unwrap().user.spec.scopes = vec!["*".into()];
    world.delete(OWNER);
    world.settle();
    assert!(world.serves("iad"));
}

#[test]
fn a_deleted_kvs_user_leaves_its_successor_alone() {
    let mut world = World::default();
    world.apply(OWNER, "cart");
    world.settle();
    world.delete(OWNER);
    while world.decide(OWNER) != Some(UserDecision::Run(UserStep::RemoveFinalizer)) {
        world.step(OWNER);
    }
    let deleted = world.manifests.remove(OWNER).unwrap();
    world.apply(OWNER, "cart-v2");
    world.settle();
    world.manifests.insert(OWNER, deleted);
    assert_eq!(world.decide(OWNER), Some(UserDecision::Run(UserStep::RemoveFinalizer)));
}

#[test]
fn a_released_user_that_a_person_has_given_scopes_is_only_adopted() {
    let mut world = World::default();
    world.apply(OWNER, "cart");
    world.settle();
    world.delete(OWNER);
    world.settle();
    world.account.as_mut().unwrap().scopes = vec!["write".into()];
    world.apply(OWNER, "cart");
    let Some(UserDecision::Report(ready)) = world.decide(OWNER) else { panic!("it is taken over") };
    assert_eq!(ready.reason, "UserTaken");
    world.manifests.get_mut(OWNER).unwrap().user.spec.adopt = true;
    world.settle();
    world.delete(OWNER);
    world.settle();
    assert!(world.has_permissions());
}

#[test]
fn access_follows_the_manifests_in_any_order_of_steps() {
    for seed in 0..300 {
        let (mut world, mut rng) = (World::default(), StdRng::seed_from_u64(seed));
        world.apply(OWNER, "cart");
        world.settle();
        let id = world.account.as_ref().unwrap().id;
        for _ in 0..10 {
            for _ in 0..rng.random_range(0..40) {
                let site = SITES[rng.random_range(0..SITES.len())];
                match rng.random_range(0..12) {
                    0 => world.apply(site, "cart"),
                    1 => world.delete(site),
                    2 => world.pass(TTL / 3),
                    _ => drop(world.step(site)),
                }
            }
            world.settle();
            assert_eq!(world.account.as_ref().unwrap().id, id, "seed {seed}");
            assert!(world.manifests.keys().all(|site| world.serves(site)), "seed {seed}");
            let mut issuers = world.tokens.values().map(|(_, site)| site);
            assert!(issuers.all(|site| world.manifests.contains_key(site)), "seed {seed}");
            assert_eq!(world.manifests.is_empty(), world.has_no_access(), "seed {seed}");
        }
    }
}
