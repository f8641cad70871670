mod copies;
mod model;

use uuid::Uuid;

use super::*;
use crate::key::Key;
use crate::metadata::Meta;

const ON: AccessSettings = AccessSettings::DEFAULT;
const NOW: UnixMillis = UnixMillis(1_000);
const LATER: UnixMillis = UnixMillis(2_000);
const ADMIN: &str = "admin:resources:update";

fn user(number: u128) -> UserId {
    UserId::new(Uuid::from_u128(number))
}

fn group(number: u128) -> GroupId {
    GroupId::new(Uuid::from_u128(number))
}

fn key(text: &str) -> Key {
    Key::client(text).unwrap()
}

fn set(scopes: &[&str]) -> ScopeSet {
    ScopeSet::parse(scopes).unwrap()
}

fn mode(text: &str) -> Meta {
    Meta { mode: Some(text.parse().unwrap()), ..Meta::default() }
}

/// The decision for user 1 of group 1 with these scopes.
fn ask(scopes: &[&str], action: Action, resource: &Resource<'_>) -> AccessDecision {
    let (scopes, groups) = (set(scopes), [group(1)]);
    let principal = Principal::User {
        id: user(1),
        groups: &groups,
        group_tags: &[],
        scopes: &scopes,
        expires_at: LATER,
    };
    authorize(ON, &principal, action, resource, NOW)
}

const CHMOD: Action = Action::ChangeMetadata { group: None, above_others: false };

#[test]
fn a_scope_without_the_bit_or_a_bit_without_the_scope_is_not_enough() {
    let key = key("home/room");
    let meta = mode("---r--------");
    let mine = Resource {
        has_value: true,
        first_writer: Some(user(1)),
        own: Some(&meta),
        ..Resource::unwritten(&key)
    };
    assert!(ask(&["read"], Action::Read, &mine).is_allowed());
    assert_eq!(
        ask(&["write"], Action::Read, &mine),
        AccessDecision::Denied(Reason::LacksScope(Right::Read))
    );
    let denied = ask(&["write"], Action::Write, &mine);
    assert_eq!(
        denied.to_string(),
        "denied: mode ---r-------- of home/room does not let the owner write"
    );
}

#[test]
fn the_first_class_decides_even_if_a_later_one_allows() {
    let key = key("home/room");
    let meta = Meta { group: Some(group(1)), ..mode("----cdwrcdwr") };
    let mine = Resource {
        has_value: true,
        first_writer: Some(user(1)),
        own: Some(&meta),
        ..Resource::unwritten(&key)
    };
    assert!(!ask(&["read"], Action::Read, &mine).is_allowed());
    let theirs = Resource { first_writer: Some(user(2)), ..mine };
    assert!(ask(&["read"], Action::Read, &theirs).is_allowed());
    let meta = Meta { group: Some(group(1)), ..mode("--------cdwr") };
    assert!(!ask(&["read"], Action::Read, &Resource { own: Some(&meta), ..theirs }).is_allowed());
}

#[test]
fn create_is_checked_at_the_nearest_ancestor_with_metadata() {
    let (home, room) = (key("home"), key("home/room"));
    let (meta, open) = (mode("c-----------"), mode("cdwrcdwrcdwr"));
    let above = GoverningMetadata { key: home, meta, first_writer: Some(user(1)), mode_depth: 1 };
    // Its own metadata would allow it, but does not count.
    let new = Resource { own: Some(&open), above: Some(&above), ..Resource::unwritten(&room) };
    assert!(ask(&["write"], Action::Create, &new).is_allowed());
    let of_another = GoverningMetadata { first_writer: Some(user(2)), ..above.clone() };
    let denied = ask(&["write"], Action::Create, &Resource { above: Some(&of_another), ..new });
    assert_eq!(denied.to_string(), "denied: mode c----------- of home does not let others create");
    assert_eq!(
        ask(&["write"], Action::Create, &Resource { above: None, ..new }),
        AccessDecision::Allowed(Reason::NoModeApplies)
    );
}

#[test]
fn a_key_without_owner_and_metadata_has_no_bits() {
    let key = key("a");
    let open = Resource { has_value: true, ..Resource::unwritten(&key) };
    assert_eq!(
        ask(&["delete"], Action::Delete, &open),
        AccessDecision::Allowed(Reason::NoModeApplies)
    );
    let owned = Resource { first_writer: Some(user(2)), ..open };
    let denied = ask(&["delete"], Action::Delete, &owned);
    assert_eq!(
        denied.to_string(),
        "denied: mode cdwr--wr---r of the default does not let others delete"
    );
}

#[test]
fn only_admin_resources_scopes_replace_permission_bits() {
    let key = key("a");
    let meta = mode("------------");
    let closed = Resource { has_value: true, own: Some(&meta), ..Resource::unwritten(&key) };
    let every_other: Vec<_> = Right::all()
        .filter(|right| !right.name().starts_with("admin:resources"))
        .map(Right::name)
        .collect();
    for action in [Action::Read, Action::Write, Action::Delete, Action::Shorten] {
        assert!(!ask(&every_other, action, &closed).is_allowed());
        assert!(ask(&["*"], action, &closed).is_allowed());
    }
    assert!(ask(&["read", "admin:resources:read"], Action::Read, &closed).is_allowed());
    assert!(!ask(&["read", ADMIN], Action::Read, &closed).is_allowed());
    assert!(ask(&["write", ADMIN], Action::Write, &closed).is_allowed());
    assert!(!ask(&["write", "admin:resources:read"], Action::Write, &closed).is_allowed());
    // It replaces permission bits but no scopes, and only below its prefix.
    assert!(!ask(&[ADMIN], Action::Write, &closed).is_allowed());
    assert!(!ask(&["write", "admin:resources:update:b"], Action::Write, &closed).is_allowed());
}

#[test]
fn write_access_does_not_allow_to_gain_more() {
    let key = key("a");
    let meta = Meta { group: Some(group(1)), ..mode("cdwrcdwrcdwr") };
    let theirs = Resource {
        has_value: true,
        first_writer: Some(user(2)),
        own: Some(&meta),
        ..Resource::unwritten(&key)
    };
    assert!(ask(&["write"], Action::Write, &theirs).is_allowed());
    assert_eq!(ask(&["write"], CHMOD, &theirs), AccessDecision::Denied(Reason::NotOwner(user(2))));
    assert!(ask(&["write", ADMIN], CHMOD, &theirs).is_allowed());
    let mine = Resource { first_writer: Some(user(1)), ..theirs };
    assert!(ask(&["write"], CHMOD, &mine).is_allowed());
}

#[test]
fn changing_owners_or_metadata_of_others_requires_an_admin_scope() {
    let key = key("a");
    let mine =
        Resource { has_value: true, first_writer: Some(user(1)), ..Resource::unwritten(&key) };
    let above = Action::ChangeMetadata { group: None, above_others: true };
    let to = |number| Action::ChangeMetadata { group: Some(group(number)), above_others: false };
    let cases = [
        (Action::ChangeOwner, Reason::LacksScope(Right::UpdateResources)),
        (above, Reason::AboveOthers),
        (to(2), Reason::ForeignGroup(group(2))),
    ];
    for (action, reason) in cases {
        assert_eq!(reason.missing_scope(), Some(Right::UpdateResources));
        assert_eq!(
            ask(&["read", "write", "delete"], action, &mine),
            AccessDecision::Denied(reason)
        );
        assert!(ask(&["write", ADMIN], action, &mine).is_allowed());
        assert!(!ask(&[ADMIN], action, &mine).is_allowed());
    }
    assert!(ask(&["write"], to(1), &mine).is_allowed());
}

#[test]
fn setting_metadata_of_a_new_prefix_requires_create() {
    let (home, room) = (key("home"), key("home/room"));
    let meta = mode("cdwr-----d-r");
    let closed = GoverningMetadata { key: home, meta, first_writer: Some(user(2)), mode_depth: 1 };
    let new = Resource { above: Some(&closed), ..Resource::unwritten(&room) };
    assert!(!ask(&["write"], CHMOD, &new).is_allowed());
    let open = GoverningMetadata { meta: mode("cdwr----c---"), ..closed.clone() };
    assert!(ask(&["write"], CHMOD, &Resource { above: Some(&open), ..new }).is_allowed());
}

#[test]
fn shortening_a_ttl_requires_delete() {
    let key = key("a");
    let meta = mode("c-wr--------");
    let mine = Resource {
        has_value: true,
        first_writer: Some(user(1)),
        own: Some(&meta),
        ..Resource::unwritten(&key)
    };
    let both = [Action::Write, Action::Shorten];
    let (scopes, groups) = (set(&["write", "delete"]), [group(1)]);
    let principal = Principal::User {
        id: user(1),
        groups: &groups,
        group_tags: &[],
        scopes: &scopes,
        expires_at: LATER,
    };
    assert!(authorize_all(ON, &principal, &both[..1], &mine, NOW).is_allowed());
    assert!(!authorize_all(ON, &principal, &both, &mine, NOW).is_allowed());
    let open = AccessSettings { anonymous_read: true, anonymous_write: true, ..ON };
    let free = Resource { has_value: true, ..Resource::unwritten(&key) };
    assert!(!authorize_all(open, &Principal::Anonymous, &both, &free, NOW).is_allowed());
}

#[test]
fn a_revision_of_a_former_owner_needs_their_permission() {
    let key = key("a");
    let meta = mode("cdwr--------");
    let mine = Resource {
        has_value: true,
        first_writer: Some(user(1)),
        own: Some(&meta),
        ..Resource::unwritten(&key)
    };
    let theirs_once = Resource { former_owner: Some(user(2)), ..mine };
    assert!(ask(&["read"], Action::Read, &mine).is_allowed());
    assert!(!ask(&["read"], Action::Read, &theirs_once).is_allowed());
    assert!(!ask(&["write"], Action::Restore, &theirs_once).is_allowed());
    assert!(
        ask(&["write"], Action::Restore, &Resource { former_owner: Some(user(1)), ..mine })
            .is_allowed()
    );
    // An owner set by an administrator also owns all older revisions.
    let given = Meta { owner: Some(user(1)), ..meta };
    assert!(
        ask(&["read"], Action::Read, &Resource { own: Some(&given), ..theirs_once }).is_allowed()
    );
}

#[test]
fn anonymous_access_depends_on_settings_and_never_includes_delete() {
    let key = key("a");
    let free = Resource { has_value: true, ..Resource::unwritten(&key) };
    let ask = |read, write, action| {
        let settings = AccessSettings { anonymous_read: read, anonymous_write: write, ..ON };
        authorize(settings, &Principal::Anonymous, action, &free, NOW)
    };
    assert!(ask(true, false, Action::Read).is_allowed());
    assert_eq!(
        ask(false, true, Action::Read),
        AccessDecision::Denied(Reason::AnonymousOff("allow_anonymous_read"))
    );
    assert!(
        ask(false, true, Action::Write).is_allowed()
            && ask(false, true, Action::Create).is_allowed()
    );
    assert!(!ask(true, false, Action::Write).is_allowed());
    for action in [Action::Delete, Action::Shorten, CHMOD, Action::ChangeOwner] {
        assert_eq!(
            ask(true, true, action),
            AccessDecision::Denied(Reason::NeverAnonymous(action.name()))
        );
    }
}

#[test]
fn a_token_is_refused_from_the_millisecond_of_its_expiry() {
    let (key, scopes) = (key("a"), ScopeSet::everything());
    let free = Resource { has_value: true, ..Resource::unwritten(&key) };
    let principal = Principal::User {
        id: user(1),
        groups: &[],
        group_tags: &[],
        scopes: &scopes,
        expires_at: LATER,
    };
    assert!(authorize(ON, &principal, Action::Read, &free, UnixMillis(LATER.0 - 1)).is_allowed());
    assert_eq!(
        authorize(ON, &principal, Action::Read, &free, LATER),
        AccessDecision::Denied(Reason::Expired(LATER))
    );
}

#[test]
fn system_records_are_inaccessible_even_with_auth_off() {
    let (key, scopes) = (Key::system("_system/users/root").unwrap(), ScopeSet::everything());
    let principal = Principal::User {
        id: user(1),
        groups: &[],
        group_tags: &[],
        scopes: &scopes,
        expires_at: LATER,
    };
    for auth in [true, false] {
        let settings = AccessSettings { auth, ..ON };
        let decision =
            authorize(settings, &principal, Action::Read, &Resource::unwritten(&key), NOW);
        assert_eq!(decision, AccessDecision::Denied(Reason::System));
    }
}
