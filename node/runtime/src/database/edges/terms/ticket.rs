//! What an enrolled device keeps instead of the secret of its enrolment file.
//!
//! A ticket is a signature of the device's name and own secret, with a key that comes from the file. So it enrols that
//! device again at a hub that a restore has made forget it, but no other device. The hub has only the public key.
//!
//! It has the place and the salt of the file's secret, so release 0.5 derives the same secret for the device from it.

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use kvs_edge::invitation::{Invitation, hash_secret};

/// Stands between the salt and the signature.
const MARK: &str = ".device.";

/// The public key of an enrolment file.
pub fn key(file_secret: &str) -> Option<String> {
    Some(BASE64.encode(pair(file_secret)?.public_key()))
}

/// The ticket of a device that has its name and its own secret. `None` unless it has the secret of an enrolment file.
pub fn of_device(device: &Invitation) -> Option<String> {
    let file_secret = device.enrolment.as_deref().filter(|text| !is_ticket(text))?;
    let device_hash = hash_secret(device.secret.as_deref()?);
    let signed = message(&hash_secret(file_secret), &device.name, &device_hash);
    let signature = BASE64.encode(pair(file_secret)?.sign(signed.as_bytes()));
    Some(format!("{}{MARK}{signature}", device.salt()?))
}

pub fn is_ticket(text: &str) -> bool {
    text.contains(MARK)
}

/// Whether the file with this key and this hash of its secret has given the ticket to this device.
pub fn admits(ticket: &str, key: &str, file_hash: &str, name: &str, device_hash: &str) -> bool {
    let signature = ticket.split_once(MARK).and_then(|(_, text)| BASE64.decode(text).ok());
    signature.zip(BASE64.decode(key).ok()).is_some_and(|(signature, key)| {
        let signed = message(file_hash, name, device_hash);
        UnparsedPublicKey::new(&ED25519, key).verify(signed.as_bytes(), &signature).is_ok()
    })
}

fn pair(file_secret: &str) -> Option<Ed25519KeyPair> {
    let seed = blake3::derive_key("kvs 2027-01-09 enrolment ticket", file_secret.as_bytes());
    Ed25519KeyPair::from_seed_unchecked(&seed).ok()
}

fn message(file_hash: &str, name: &str, device_hash: &str) -> String {
    format!("{file_hash} {device_hash} {name}")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const FILE: &str = "salt.fleet-secret";

    fn device(enrolment: &str) -> Invitation {
        let (enrolment, secret) = (Some(enrolment.to_owned()), Some("own".to_owned()));
        Invitation { name: "shop-17".to_owned(), enrolment, secret, ..Invitation::default() }
    }

    fn is_admitted(ticket: &str, file: &str, name: &str, secret: &str) -> bool {
        admits(ticket, &key(file).unwrap(), &hash_secret(file), name, &hash_secret(secret))
    }

    #[test]
    fn a_ticket_admits_only_its_device_and_only_while_its_file_does() {
        let ticket = of_device(&device(FILE)).unwrap();
        assert!(is_admitted(&ticket, FILE, "shop-17", "own"));
        assert!(!is_admitted(&ticket, FILE, "shop-18", "own"));
        assert!(!is_admitted(&ticket, FILE, "shop-17", "of another store"));
        assert!(!is_admitted(&ticket, "salt.replaced", "shop-17", "own"));
        assert!(!ticket.contains("fleet-secret"));
        assert_eq!(device(&ticket).salt(), Some("salt"));
        assert_eq!(of_device(&device(&ticket)), None);
    }

    proptest! {
        #[test]
        fn no_other_text_is_admitted(text in "salt\\.device\\.([A-Za-z0-9_-]{85}A|.{0,90})") {
            prop_assert!(!is_admitted(&text, FILE, "shop-17", "own"));
        }
    }
}
