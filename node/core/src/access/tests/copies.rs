//! Copies of private keys.

use super::*;

const TILLS: Privacy = Privacy { group: GroupTag(1), depth: 2 };

fn copy(key: &Key) -> Resource<'_> {
    Resource { has_value: true, first_writer: Some(TILLS.to_owner()), ..Resource::unwritten(key) }
}

/// The metadata of a prefix on which a client has set a mode for group 1.
fn governing(prefix: &str, text: &str) -> GoverningMetadata {
    let meta = Meta { group: Some(group(1)), ..mode(text) };
    let mode_depth = prefix.split('/').count();
    GoverningMetadata { key: key(prefix), meta, first_writer: None, mode_depth }
}

fn below<'a>(above: &'a GoverningMetadata, resource: Resource<'a>) -> Resource<'a> {
    Resource { above: Some(above), mode_depth: above.mode_depth, ..resource }
}

/// Whether a user in group 1, whose name has this tag, may do the action.
fn may(tag: u64, action: Action, resource: &Resource<'_>) -> bool {
    let principal = Principal::User {
        id: user(1),
        groups: &[group(1)],
        group_tags: &[GroupTag(tag)],
        scopes: &set(&["read", "write"]),
        expires_at: LATER,
    };
    authorize(ON, &principal, action, resource, NOW).is_allowed()
}

#[test]
fn a_private_copy_and_its_revisions_are_open_only_to_its_group_and_to_administrators() {
    let key = key("catalog/secrets/pin");
    let reopened =
        Resource { first_writer: None, former_owner: Some(TILLS.to_owner()), ..copy(&key) };
    let anonymous = AccessSettings { anonymous_read: true, ..ON };
    for resource in [copy(&key), reopened] {
        for action in [Action::Read, Action::Write] {
            assert_eq!([1, 2].map(|tag| may(tag, action, &resource)), [true, false]);
        }
        assert!(ask(&["read", "admin:resources:read"], Action::Read, &resource).is_allowed());
        assert_eq!(
            authorize(anonymous, &Principal::Anonymous, Action::Read, &resource, NOW),
            AccessDecision::Denied(Reason::PrivateCopy)
        );
    }
    assert!(!may(1, CHMOD, &copy(&key)), "no member can open it");
}

#[test]
fn shared_copies_can_only_be_read_and_not_those_that_the_hub_hides() {
    let key = key("catalog/secrets/pin");
    let settings = AccessSettings {
        anonymous_read: true,
        anonymous_write: true,
        share_private_copies: true,
        ..ON
    };
    let hidden = Resource { first_writer: Some(Privacy::ADMINISTRATORS.to_owner()), ..copy(&key) };
    let decide = |action, resource: &Resource<'_>| {
        authorize(settings, &Principal::Anonymous, action, resource, NOW)
    };
    assert!(decide(Action::Read, &copy(&key)).is_allowed());
    for denied in [decide(Action::Write, &copy(&key)), decide(Action::Read, &hidden)] {
        assert_eq!(denied, AccessDecision::Denied(Reason::PrivateCopy));
    }
}

#[test]
fn a_mode_further_up_restricts_a_private_copy_and_a_nearer_one_replaces_its_privacy() {
    let key = key("catalog/secrets/pin");
    for (prefix, text, expected) in [
        ("catalog", "cdwr---r---r", [true, false]),
        ("catalog", "cdwr--------", [false, false]),
        ("catalog/secrets", "cdwr---r----", [true, true]),
    ] {
        let above = governing(prefix, text);
        let resource = below(&above, copy(&key));
        assert_eq!(
            [1, 2].map(|tag| may(tag, Action::Read, &resource)),
            expected,
            "{prefix} {text}"
        );
    }
}

#[test]
fn a_key_passes_on_no_reader_whom_its_mode_or_its_own_privacy_keeps_out() {
    let key = key("catalog/secrets/pin");
    let private = |tag, depth| Some(Privacy { group: GroupTag(tag), depth });
    for (text, tag, of_original, of_copy) in [
        ("cdwr---r---r", 1, None, Some(TILLS)),
        ("cdwr---r----", 1, private(1, 1), Some(TILLS)),
        ("cdwr---r----", 2, private(2, 1), private(0, 2)),
        ("cdwr--w-----", 1, private(0, 1), private(0, 2)),
    ] {
        let above = governing("catalog", text);
        let found = [Resource::unwritten(&key), copy(&key)]
            .map(|resource| below(&above, resource).privacy(|_| Some(GroupTag(tag))));
        assert_eq!(found, [of_original, of_copy], "{text} {tag}");
    }
}
