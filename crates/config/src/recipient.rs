//! The form of the public keys of age. The operator checks it too, so that a typing error stops no node.

use bech32::primitives::checksum::Engine;
use bech32::primitives::decode::UncheckedHrpstring;
use bech32::{Bech32, Checksum as _, Fe32};

use crate::error::Reason;

/// The text before the `1` and the length of ordinary and of post-quantum keys.
const FORMS: [(&str, usize); 2] = [("age", 62), ("age1pq", 1_959)];

/// It quotes no entry, since that may be a private key.
pub(crate) fn refusal(recipients: &[String]) -> Option<Reason> {
    let first = recipients.first()?;
    recipients.iter().zip(1_usize..).find_map(|(text, number)| {
        let why = if !is_public_key(text) {
            "it is not a public key of age, which `age-keygen -y KEY_FILE` prints"
        } else if text.len() != first.len() {
            "age does not combine post-quantum keys with others"
        } else {
            return None;
        };
        Some(Reason::AtOdds { value: format!("entry {number}"), why: why.to_owned() })
    })
}

/// `bech32::decode` would refuse a post-quantum key for its length.
fn is_public_key(text: &str) -> bool {
    let Ok(parts) = UncheckedHrpstring::new(text) else { return false };
    let mut checksum = Engine::<Bech32>::new();
    checksum.input_hrp(parts.hrp());
    for letter in parts.data_part_ascii() {
        checksum.input_fe(Fe32::from_char_unchecked(*letter));
    }
    FORMS.contains(&(parts.hrp().as_str(), text.len()))
        && *checksum.residue() == Bech32::TARGET_RESIDUE
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const KEY: &str = "age14thv2xms48m9gr59n6rs4qjwtjxvkrpyhck43tewzufrqmg54gpsqpqnw6";

    proptest! {
        #[test]
        fn every_typing_error_is_refused(at in 0..KEY.len(), typed in "[a-z0-9A é]{0,2}") {
            let text = format!("{}{typed}{}", &KEY[..at], &KEY[at + 1..]);
            prop_assert_eq!(refusal(&[KEY.to_owned(), text.clone()]).is_none(), text == KEY);
            prop_assert!(is_public_key(KEY));
        }
    }
}
