//! An ECDSA key on P-256 whose signatures are deterministic.
//!
//! All nodes must derive the same certificate, and browsers refuse Ed25519, which is deterministic by itself. AWS-LC signs
//! only with a random nonce. Here the nonce is a keyed hash of the message, as in Ed25519 and RFC 6979.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac;
use p256::elliptic_curve::ff::FromUniformBytes as _;
use p256::elliptic_curve::point::AffineCoordinates as _;
use p256::{AffinePoint, ProjectivePoint, Scalar};
use rcgen::{PKCS_ECDSA_P256_SHA256, PublicKeyData, SignatureAlgorithm, SigningKey};

const UNCOMPRESSED_POINT: u8 = 0x04;
const DER_INTEGER: u8 = 0x02;
const DER_SEQUENCE: u8 = 0x30;

pub(super) struct Key {
    seed: hmac::Key,
    private: Scalar,
    public: Vec<u8>,
}

impl Key {
    pub(super) fn derive(seed: &[u8; 32]) -> Self {
        let seed = hmac::Key::new(hmac::HMAC_SHA512, seed);
        let private = scalar(hmac::sign(&seed, b"private key").as_ref());
        let point = times_generator(private);
        let public = [&[UNCOMPRESSED_POINT][..], &point.x()[..], &point.y()[..]].concat();
        Self { seed, private, public }
    }
}

impl PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        &self.public
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

impl SigningKey for Key {
    /// FIPS 186-5, section 6.4.1.
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let hash = digest(&SHA256, message);
        let labelled = [&b"nonce"[..], hash.as_ref()].concat();
        let nonce = scalar(hmac::sign(&self.seed, &labelled).as_ref());
        let inverse = Option::<Scalar>::from(nonce.invert()).ok_or(rcgen::Error::RemoteKeyError)?;
        let r = scalar(&times_generator(nonce).x()[..]);
        let s = inverse * (scalar(hash.as_ref()) + r * self.private);
        Ok(der(DER_SEQUENCE, &[der_integer(r), der_integer(s)].concat()))
    }
}

/// A big-endian number of up to 64 bytes, modulo the order of the curve. With all 64, the result has no bias.
fn scalar(number: &[u8]) -> Scalar {
    let mut wide = [0; 64];
    wide[64 - number.len()..].copy_from_slice(number);
    Scalar::from_uniform_bytes(&wide)
}

fn times_generator(factor: Scalar) -> AffinePoint {
    (ProjectivePoint::GENERATOR * factor).to_affine()
}

/// DER demands the shortest form whose first bit, the sign, is not set.
fn der_integer(number: Scalar) -> Vec<u8> {
    let padded = [&[0][..], &number.to_bytes()[..]].concat();
    let needless = padded.windows(2).take_while(|pair| pair[0] == 0 && pair[1] < 0x80).count();
    der(DER_INTEGER, &padded[needless..])
}

fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u8::try_from(content.len()).expect("a signature has at most 70 bytes");
    [&[tag, length][..], content].concat()
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};

    use super::*;

    #[test]
    fn another_implementation_accepts_signatures_of_every_length() {
        let key = Key::derive(&[7; 32]);
        let public = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &key.public);
        let (mut lengths, mut nonces) = (Vec::new(), Vec::new());
        for message in (0..10_000_u32).map(u32::to_be_bytes) {
            let signature = key.sign(&message).unwrap();
            public.verify(&message, &signature).unwrap();
            let r = signature[4..24].to_vec();
            assert!(!nonces.contains(&r), "a repeated nonce would reveal the key");
            nonces.push(r);
            lengths.push(signature.len());
            if (69..=72).all(|length| lengths.contains(&length)) {
                return;
            }
        }
        panic!("no signature had a leading zero");
    }
}
