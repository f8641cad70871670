//! Compares the code with a second implementation: a table of what each action needs, and the mode
//! as its twelve letters.

use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::strategies::any_set;

/// Action, scope, column in `cdwr`, setting for anonymous clients.
const TABLE: [(Action, &str, usize, char); 6] = [
    (Action::Read, "read", 3, 'r'),
    (Action::Create, "write", 0, 'w'),
    (Action::Write, "write", 2, 'w'),
    (Action::Delete, "delete", 1, '-'),
    (Action::Shorten, "delete", 1, '-'),
    (Action::Restore, "write", 3, 'w'),
];

/// Small numbers stand for users and groups, so that they often match.
#[derive(Clone, Debug)]
struct Case {
    /// Anonymous read and write.
    settings: (bool, bool),
    /// The user; nothing for an anonymous client.
    principal: Option<u128>,
    groups: Vec<u128>,
    scopes: ScopeSet,
    has_value: bool,
    first_writer: Option<u128>,
    own: Option<Set>,
    above: Option<(Set, Option<u128>)>,
}

type Set = (Option<u128>, Option<u128>, Option<u64>);

fn any_set_metadata() -> impl Strategy<Value = Set> {
    use prop::option::of;
    (of(0u128..3), of(0u128..3), of(0u64..0x1000))
}

fn any_scopes() -> impl Strategy<Value = ScopeSet> {
    let useful = [
        "read",
        "write",
        "delete",
        "read:a",
        "write:a/b",
        "delete:ab",
        "admin:resources:read",
        "admin:resources:update:a",
    ];
    let useful = prop::collection::vec(select(useful.to_vec()), 0..6);
    prop_oneof![useful.prop_map(|scopes| set(&scopes)), any_set()]
}

prop_compose! {
    fn any_case()(
        settings in any::<(bool, bool)>(),
        principal in prop::option::weighted(0.8, 0u128..3),
        groups in prop::collection::vec(0u128..3, 0..3),
        scopes in any_scopes(),
        has_value in any::<bool>(),
        first_writer in prop::option::of(0u128..3),
        own in prop::option::of(any_set_metadata()),
        above in prop::option::of((any_set_metadata(), prop::option::of(0u128..3))),
    ) -> Case {
        Case { settings, principal, groups, scopes, has_value, first_writer, own, above }
    }
}

/// The rules again, from the numbers alone.
fn model(case: &Case, row: (Action, &str, usize, char), key: &Key) -> bool {
    let (action, scope, column, switch) = row;
    let holds = |name: &str| {
        let right = Right::named(name).unwrap();
        case.principal.is_some() && case.scopes.permits_on(right, key)
    };
    let let_in = match (case.principal, switch) {
        (Some(_), _) => holds(scope),
        (None, 'r') => case.settings.0,
        (None, 'w') => case.settings.1,
        (None, _) => false,
    };
    let over = holds(if column == 3 { "admin:resources:read" } else { "admin:resources:update" });
    let there = case.has_value || case.own.is_some();
    let (metadata, writer) = if action == Action::Create {
        (case.above.map(|(set, _)| set), case.above.and_then(|(_, writer)| writer))
    } else {
        (case.own.or(case.above.map(|(set, _)| set)), case.first_writer.filter(|_| there))
    };
    let owner = metadata.and_then(|(owner, _, _)| owner).or(writer);
    let free = owner.is_none() && metadata.is_none();
    let letters = match metadata.and_then(|(_, _, mode)| mode) {
        Some(bits) => Mode::from_bits(bits).unwrap().to_string(),
        None => "cdwr--wr---r".to_owned(),
    };
    let group = metadata.and_then(|(_, group, _)| group);
    let class = match case.principal {
        Some(user) if owner == Some(user) => 0,
        Some(_) if group.is_some_and(|group| case.groups.contains(&group)) => 1,
        _ => 2,
    };
    let bit = &letters[4 * class + column..=4 * class + column] != "-";
    let_in && (over || free || bit)
}

fn meta((owner, of, bits): Set) -> Meta {
    let mode = bits.map(|bits| Mode::from_bits(bits).unwrap());
    Meta { owner: owner.map(user), group: of.map(group), mode, ..Meta::default() }
}

fn code(case: &Case, action: Action, key: &Key) -> AccessDecision {
    let (own, parent) = (case.own.map(meta), Key::client("a").unwrap());
    let above = case.above.map(|(set, writer)| GoverningMetadata {
        mode_depth: 0,
        key: parent,
        meta: meta(set),
        first_writer: writer.map(user),
    });
    let resource = Resource {
        has_value: case.has_value,
        first_writer: case.first_writer.map(user),
        own: own.as_ref(),
        above: above.as_ref(),
        ..Resource::unwritten(key)
    };
    let groups: Vec<_> = case.groups.iter().map(|number| group(*number)).collect();
    let principal = match case.principal {
        None => Principal::Anonymous,
        Some(id) => Principal::User {
            id: user(id),
            groups: &groups,
            group_tags: &[],
            scopes: &case.scopes,
            expires_at: LATER,
        },
    };
    let (anonymous_read, anonymous_write) = case.settings;
    authorize(
        AccessSettings { anonymous_read, anonymous_write, ..AccessSettings::DEFAULT },
        &principal,
        action,
        &resource,
        NOW,
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn the_decision_is_the_tables(case in any_case(), row in select(&TABLE[..]), on in select(&["a", "a/b", "ab"][..])) {
        let key = Key::client(on).unwrap();
        let decision = code(&case, row.0, &key);
        prop_assert_eq!(decision.is_allowed(), model(&case, row, &key), "{} for {:?}", decision, case);
    }

    #[test]
    fn a_reason_names_the_bit_that_decided(case in any_case(), row in select(&TABLE[..])) {
        let decision = code(&case, row.0, &Key::client("a/b").unwrap());
        if let Reason::Bit { class, permission, mode, .. } = decision.reason() {
            prop_assert_eq!(decision.is_allowed(), mode.allows(*class, *permission));
        }
    }

    #[test]
    fn more_scopes_never_deny(case in any_case(), more in any_scopes(), row in select(&TABLE[..])) {
        let key = Key::client("a/b").unwrap();
        let before = code(&case, row.0, &key);
        let wider = Case { scopes: case.scopes.union(&more), ..case };
        prop_assert!(!before.is_allowed() || code(&wider, row.0, &key).is_allowed());
    }
}
