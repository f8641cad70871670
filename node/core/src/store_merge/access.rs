//! Whether a merge would open keys.
//!
//! One metadata governs a key: the nearest. In the union of two stores that may be the metadata of the other store, which
//! was never meant for this key. Callers pass the default metadata for a key that has none.

use crate::metadata::{Class, Meta, Permission};

/// Whether somebody could read a key under the metadata `after` who cannot under `before`.
pub fn reveals(before: &Meta, after: &Meta) -> bool {
    grants(before, after, Permission::Read)
}

/// Whether somebody could do more with a key under the metadata `after` than under `before`.
pub fn opens(before: &Meta, after: &Meta) -> bool {
    let all = [Permission::Create, Permission::Delete, Permission::Write, Permission::Read];
    all.into_iter().any(|permission| grants(before, after, permission))
}

fn grants(before: &Meta, after: &Meta, permission: Permission) -> bool {
    let allows = |meta: &Meta, class| meta.effective_mode().allows(class, permission);
    // A new owner, and the members of a new group, were among the others.
    let gains = |class, is_new| {
        allows(after, class) && !allows(before, if is_new { Class::Others } else { class })
    };
    gains(Class::Others, false)
        || after.group.is_some() && gains(Class::Group, after.group != before.group)
        || gains(Class::Owner, after.owner.is_some() && after.owner != before.owner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{GroupId, UserId};

    fn meta(mode: &str, owner: Option<u8>, group: Option<u8>) -> Meta {
        Meta {
            mode: Some(mode.parse().unwrap()),
            owner: owner.map(|id| UserId::from_bytes([id; 16])),
            group: group.map(|id| GroupId::from_bytes([id; 16])),
            ..Meta::default()
        }
    }

    #[test]
    fn keys_are_opened_by_wider_bits_and_by_another_owner_or_group() {
        let shared = meta("cdwr---r----", Some(1), Some(1));
        for (before, after, expected) in [
            (&shared, shared.clone(), (false, false)),
            (&shared, Meta::default(), (true, true)),
            (&shared, meta("cdwr--------", Some(1), Some(2)), (false, false)),
            (&shared, meta("cdwr--wr----", Some(1), None), (false, false)),
            (&shared, meta("cdwr--wr----", Some(1), Some(1)), (false, true)),
            (&shared, meta("cdwr---r----", Some(1), Some(2)), (true, true)),
            (&shared, meta("cdwr---r----", Some(2), Some(1)), (true, true)),
            (&Meta::default(), shared.clone(), (false, true)),
        ] {
            assert_eq!((reveals(before, &after), opens(before, &after)), expected, "{after:?}");
        }
    }
}
