//! After any order of creations, deletions and partitions, the access of a user matches the `KvsUser`s that remain.

mod world;

use kvs_operator_core::user::claims::Change;
use kvs_operator_core::user::{Record, UserDecision, UserStep};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use self::world::{ID, Name, OWNER, Row, SITES, TTL, World};
use crate::seeds::each_seed;

const FRA: Name = (OWNER, "cart");
const IAD: Name = ("iad", "cart");
const ADOPTER: Name = (OWNER, "audit");
const RENAMED: Name = (OWNER, "cart-v2");

fn with(names: &[Name]) -> World {
    let mut world = World::default();
    for at in names {
        install(&mut world, *at);
    }
    world
}

fn install(world: &mut World, at: Name) {
    world.apply(at, "read");
    world.settle();
}

fn uninstall(world: &mut World, at: Name) {
    world.delete(at);
    world.settle();
    assert!(!world.manifests.contains_key(&at));
}

fn pass(world: &mut World, millis: u64) {
    world.settle();
    world.now += millis;
    world.settle();
}

fn reason(world: &World, at: Name) -> &'static str {
    let Some(UserDecision::Report(ready)) = world.decide(at) else { panic!("{at:?} has a step") };
    ready.reason
}

#[test]
fn access_follows_the_manifests() {
    each_seed("users", 60, |seed| {
        let mut rng = StdRng::seed_from_u64(seed);
        for has_faults in [false, true].repeat(3) {
            let mut world = with(&[FRA]);
            for _ in 0..10 {
                for _ in 0..rng.random_range(0..120) {
                    act(&mut world, &mut rng, has_faults);
                }
                if rng.random_bool(0.4) {
                    for at in world.manifests.keys().copied().collect::<Vec<_>>() {
                        world.delete(at);
                    }
                    world.settle();
                }
                world.cut_off.clear();
                world.settle();
                check(&world, has_faults).map_err(|law| {
                    format!("{law}: {:?}, {:?}", world.account(OWNER), world.manifests.keys())
                })?;
            }
        }
        Ok(String::new())
    });
}

/// The faults are partitions, killed operators, skipped finalizers, and manifests that differ.
fn act(world: &mut World, rng: &mut StdRng, has_faults: bool) {
    let names = [FRA, IAD, ("sin", "cart"), ADOPTER, ("iad", "audit"), RENAMED];
    let at = names[rng.random_range(0..names.len() - usize::from(!has_faults))];
    world.writes_left = (has_faults && rng.random_bool(0.3)).then(|| rng.random_range(1..4));
    match rng.random_range(0..30) {
        0 | 1 => world.apply(at, if has_faults && rng.random() { "write" } else { "read" }),
        2..=4 => world.delete(at),
        5 => world.now += TTL / 3,
        6 if has_faults => drop(world.manifests.remove(&at)),
        7 if has_faults => world.cut_off = SITES.into_iter().filter(|_| rng.random()).collect(),
        8..=11 => drop(world.sweep(at.0)),
        12..=15 => drop((0..20).all(|_| world.step(at))),
        _ => drop(world.step(at)),
    }
    world.writes_left = None;
    if !has_faults || rng.random() {
        world.replicate();
    }
}

fn check(world: &World, has_faults: bool) -> Result<(), &'static str> {
    let all = || world.manifests.keys().copied();
    let owners = || all().filter(|at| at.0 == OWNER);
    let has_issuers = world.tokens(OWNER).values().all(|(_, at)| world.manifests.contains_key(at));
    let laws = [
        (all().count() > 0 || world.has_no_access(), "access remains"),
        (owners().count() == 0 || owners().any(|at| world.serves(at)), "the owner does not decide"),
        (all().all(|at| world.serves(at) || reason(world, at) != "AsAsked"), "a status is wrong"),
        (has_faults || all().all(|at| world.serves(at)), "a KvsUser has no access"),
        (has_faults || has_issuers, "a token outlives its KvsUser"),
    ];
    laws.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, law)| Err(law))
}

#[test]
fn access_ends_when_two_sites_that_deleted_their_kvs_users_reconnect() {
    let mut world = with(&[FRA, IAD]);
    world.cut_off.insert("iad");
    uninstall(&mut world, FRA);
    uninstall(&mut world, IAD);
    assert!(world.has_permissions("read"));
    world.cut_off.clear();
    world.settle();
    assert!(world.has_no_access());
}

#[test]
fn an_old_manifest_at_another_site_does_not_widen_the_permissions() {
    let mut world = with(&[FRA, IAD]);
    world.apply(FRA, "read:shop");
    world.settle();
    assert!(world.has_permissions("read:shop"));
    uninstall(&mut world, FRA);
    assert!(world.has_permissions("read:shop"));
    assert_eq!(reason(&world, IAD), "AwaitingOwner");
}

#[test]
fn the_access_of_a_missing_kvs_user_ends_at_once_and_returns_with_a_new_token() {
    let mut world = World::default();
    for _ in 0..2 {
        install(&mut world, FRA);
        assert!(world.serves(FRA) && world.tokens(OWNER).len() == 1);
        world.manifests.clear();
        world.settle();
        assert!(world.has_no_access());
    }
}

#[test]
fn the_tokens_of_a_missing_kvs_user_end_although_its_user_keeps_its_access() {
    for (missing, other) in [(FRA, IAD), (IAD, FRA), (FRA, ADOPTER), (ADOPTER, FRA)] {
        let mut world = with(&[FRA, missing, other]);
        pass(&mut world, TTL * 3 / 4);
        world.manifests.remove(&missing);
        world.settle();
        assert!(world.serves(other));
        assert!(world.tokens(OWNER).values().map(|(_, at)| *at).eq([other; 2]));
    }
}

#[test]
fn the_records_of_expired_tokens_are_removed() {
    let mut world = with(&[FRA]);
    for _ in 0..5 {
        pass(&mut world, TTL * 3 / 4);
    }
    let records = world.account(OWNER).unwrap().records.into_keys();
    assert_eq!(records.filter(|it| matches!(it, Record::Token(_))).count(), 2);
}

#[test]
fn a_deletion_revokes_its_replaced_tokens_and_never_locks_another_kvs_user_out() {
    for (deleted, other) in [(FRA, IAD), (IAD, FRA), (FRA, ADOPTER), (ADOPTER, FRA)] {
        let mut world = with(&[FRA, deleted, other]);
        pass(&mut world, TTL * 3 / 4);
        assert_eq!(world.tokens(OWNER).len(), 4);
        // A deletion in the foreground removes the Secret first.
        world.manifests.get_mut(&deleted).unwrap().secret = None;
        world.delete(deleted);
        while world.step(deleted) || world.round() {
            world.replicate();
            assert!(world.serves(other));
        }
        assert!(world.tokens(OWNER).values().map(|(_, at)| *at).eq([other; 2]));
        install(&mut world, deleted);
        assert!(world.serves(deleted));
        uninstall(&mut world, deleted);
        uninstall(&mut world, other);
        assert!(world.has_no_access());
    }
}

#[test]
fn a_reinstalled_user_is_the_same_and_its_access_ends_before_its_kvs_user() {
    let mut world = World::default();
    for at in [FRA, FRA, RENAMED] {
        install(&mut world, at);
        assert!(world.serves(at));
        world.delete(at);
        while world.step(at) {}
        assert!(world.manifests.is_empty() && world.has_no_access());
    }
    assert!(world.account(OWNER).unwrap().records.keys().eq([&Record::Released]));
}

#[test]
fn a_deleted_kvs_user_leaves_its_successor_alone() {
    let (mut world, last) =
        (with(&[FRA, RENAMED]), Some(UserDecision::Run(UserStep::RemoveFinalizer)));
    world.delete(FRA);
    while world.decide(FRA) != last {
        assert!(world.step(FRA) && world.has_permissions("read"));
    }
    while world.step(RENAMED) {}
    assert!(world.serves(RENAMED) && world.decide(FRA) == last);
}

#[test]
fn a_released_user_that_a_person_has_given_scopes_is_only_adopted() {
    let mut world = with(&[FRA]);
    uninstall(&mut world, FRA);
    world.write(OWNER, Row::Scopes, Some(vec!["write".into()]));
    // Without its scope, this group is no record.
    world.write(OWNER, Row::Group(Record::ManagedAt(OWNER.into()).group(ID)), Some(Vec::new()));
    install(&mut world, FRA);
    assert_eq!(reason(&world, FRA), "UserTaken");
    uninstall(&mut world, FRA);
    install(&mut world, ADOPTER);
    uninstall(&mut world, ADOPTER);
    assert!(world.has_permissions("read"));
}

#[test]
fn a_removed_site_does_not_keep_the_access_open() {
    for (removed, last) in [(FRA, IAD), (IAD, FRA)] {
        let mut world = with(&[FRA, IAD]);
        world.removed.insert(removed.0);
        world.manifests.remove(&removed);
        world.settle();
        assert!(world.serves(last));
        uninstall(&mut world, last);
        assert!(world.has_no_access());
    }
}

#[test]
fn the_records_of_earlier_operators_are_written_and_count_as_claims() {
    for (earlier, current, record) in [(FRA, IAD, "user:cart"), (IAD, FRA, "site:iad")] {
        let mut world = with(&[FRA, IAD]);
        world.manifests.remove(&earlier);
        let records = world.account(OWNER).unwrap().records.into_keys();
        let claims: Vec<_> = records
            .filter(|it| matches!(it, Record::Claim(_) | Record::Token(_)))
            .map(Change::Unrecord)
            .collect();
        world.change(OWNER, &claims);
        uninstall(&mut world, current);
        world.settle();
        assert!(world.has_permissions("read"));
        world.write(earlier.0, Row::Group(format!("kvs-operator:{record}:{ID}")), None);
        world.settle();
        assert!(world.has_no_access());
    }
}
