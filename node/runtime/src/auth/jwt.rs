//! JSON Web Tokens (RFC 7519) in their compact form, signed and verified with `jsonwebtoken`.
//!
//! `jsonwebtoken::decode` wants the key first, but header and issuer choose it. It also accepts some
//! `crit` headers, and its errors do not name an algorithm that it does not know. So a token is parsed
//! here, and of `jsonwebtoken` comes what verifies it. Only header, issuer, audience and lifetime can be read before that.
//! Header parameters that lead to keys other than by `kid` (`jku`, `jwk`, `x5u` …) are ignored.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use jsonwebtoken::jwk::KeyAlgorithm;
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, crypto};
use kvs_core::UnixMillis;
use kvs_core::account::KeyId;
use kvs_core::token::{TokenError, UnixSeconds};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

/// Maximum length of a token in bytes. All headers of a request have at most 32 KiB.
pub(crate) const MAX_TOKEN: usize = 16 << 10;

/// A public key, and the only algorithm that it verifies.
#[derive(Clone, Debug)]
pub(crate) struct PublicKey {
    pub(crate) algorithm: Algorithm,
    pub(crate) key: DecodingKey,
}

impl PublicKey {
    /// An Ed25519 key of 32 bytes. Any other length verifies nothing.
    pub(crate) fn ed25519(key: &[u8]) -> Self {
        Self { algorithm: Algorithm::EdDSA, key: DecodingKey::from_ed_der(key) }
    }

    /// Whether the signature, in base64url, is that of `signed`.
    pub(crate) fn verifies(&self, signed: &[u8], signature: &str) -> bool {
        crypto::verify(signature, signed, &self.key, self.algorithm).unwrap_or(false)
    }
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct Issuer {
    iss: String,
}

#[derive(Deserialize)]
struct Audience {
    aud: String,
}

#[derive(Deserialize)]
struct Lifetime {
    iat: UnixSeconds,
    exp: UnixSeconds,
}

/// A token whose signature was not verified.
pub struct Unverified<'a> {
    /// Header and claims as they were sent.
    signed: &'a str,
    signature: &'a str,
    header: Header,
    claims: Vec<u8>,
}

impl<'a> Unverified<'a> {
    /// Parses a token.
    pub fn parse(text: &'a str) -> Result<Self, TokenError> {
        if text.len() > MAX_TOKEN {
            return Err(TokenError::Malformed("it is longer than 16 KiB"));
        }
        let malformed = || TokenError::Malformed("it is not three parts separated by dots");
        let (signed, signature) = text.rsplit_once('.').ok_or_else(malformed)?;
        let (header, claims) = signed.split_once('.').ok_or_else(malformed)?;
        let header: Header = read(&decode(header)?)?;
        // RFC 7515 demands that from those who support no extension.
        if header.crit.is_some() {
            return Err(TokenError::Malformed("its header asks for extensions (crit)"));
        }
        let claims = decode(claims)?;
        decode(signature)?;
        Ok(Self { signed, signature, header, claims })
    }

    /// The issuer that the token names.
    pub fn issuer(&self) -> Result<String, TokenError> {
        read(&self.claims).map(|Issuer { iss }| iss)
    }

    /// The cluster that a token of KVS names. Only to ignore the tokens of other clusters, and never to accept one.
    pub fn cluster(&self) -> Option<String> {
        read(&self.claims).ok().map(|Audience { aud }| aud)
    }

    /// Whether the token names this audience. Only to select who checks it.
    pub(crate) fn has_audience(&self, audience: &str) -> bool {
        read(&self.claims).is_ok_and(|claims: serde_json::Value| match &claims["aud"] {
            serde_json::Value::Array(several) => several.iter().any(|one| one == audience),
            one => one == audience,
        })
    }

    /// When the token was issued and when it expires. Only for warnings about a token that this node sends itself.
    pub(crate) fn lifetime(&self) -> Option<(UnixMillis, UnixMillis)> {
        read(&self.claims).ok().map(|Lifetime { iat, exp }| (iat.millis(), exp.millis()))
    }

    /// The ID of the key that the token names.
    pub(crate) fn kid(&self) -> Option<&str> {
        self.header.kid.as_deref()
    }

    /// The claims, if the token is signed with this key and its algorithm. Whether they hold for this
    /// cluster and moment is for the caller to check.
    pub(crate) fn verify<T: DeserializeOwned>(&self, key: &PublicKey) -> Result<T, TokenError> {
        let expected = KeyAlgorithm::from(key.algorithm).to_string();
        if self.header.alg != expected {
            return Err(TokenError::Algorithm { found: self.header.alg.clone(), expected });
        }
        if !key.verifies(self.signed.as_bytes(), self.signature) {
            return Err(TokenError::Signature);
        }
        read(&self.claims)
    }

    /// The claims of a token that its issuer was asked about and has confirmed.
    pub(crate) fn confirmed<T: DeserializeOwned>(&self) -> Result<T, TokenError> {
        read(&self.claims)
    }
}

impl fmt::Debug for Unverified<'_> {
    /// Shows nothing that authenticates anyone.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Unverified").field("kid", &self.kid()).finish_non_exhaustive()
    }
}

/// Signs a token with an Ed25519 key; nothing if the key is none.
pub(crate) fn sign(
    claims: &impl serde::Serialize,
    kid: &KeyId,
    key: &EncodingKey,
) -> Option<String> {
    // Not with `jsonwebtoken::encode`, which writes `typ` first: secret scanners look for how our tokens begin.
    let header = format!(r#"{{"alg":"EdDSA","typ":"JWT","kid":"{kid}"}}"#);
    let claims = serde_json::to_vec(claims).ok()?;
    let signed = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims));
    let signature = crypto::sign(signed.as_bytes(), key, Algorithm::EdDSA).ok()?;
    Some(format!("{signed}.{signature}"))
}

/// Refuses padding, other alphabets and stray bits: the same bytes always have the same text.
fn decode(part: &str) -> Result<Vec<u8>, TokenError> {
    BASE64.decode(part).map_err(|_why| TokenError::Malformed("a part of it is not base64url"))
}

/// Refuses duplicate members, so that no two readers see different claims.
fn read<T: DeserializeOwned>(json: &[u8]) -> Result<T, TokenError> {
    serde_json::from_slice(json)
        .map_err(|_why| TokenError::Malformed("a part of it lacks a member, or is no such JSON"))
}

#[cfg(test)]
mod tests;
