//! The keys that issuers sign tokens with (JWK sets, RFC 7517), and a cache of them.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey};
use kvs_system::time::Clock;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Mutex;

use super::discovery::Description;
use super::fetch::{FetchError, Fetcher, address};
use crate::auth::jwt::PublicKey;

/// Keys of a set that are used. Further ones are ignored.
const MAX_KEYS: usize = 64;

/// Age at which keys are requested again.
const FRESH: Duration = Duration::from_mins(10);
/// Age up to which keys are used if the issuer is unreachable.
const STALE: Duration = Duration::from_hours(24);
/// Minimum time between requests for unknown keys, so that tokens with invented keys cause no more requests.
const PAUSE: Duration = Duration::from_secs(30);
/// Minimum time after a failed request.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(5);
/// How long a failed request is reported. Only tokens cause requests, so the issuer may have recovered since.
const REPORT_FAILURE_FOR: Duration = Duration::from_mins(15);

/// Where an issuer's keys are.
#[derive(Clone, Debug)]
pub(super) enum KeySource {
    /// The address of a JWK set.
    Url(String),
    /// The name of an issuer whose description has the address (OpenID Connect Discovery).
    Discovery(String),
}

/// Caches the keys of an issuer.
pub(super) struct KeyCache {
    source: KeySource,
    fetcher: Fetcher,
    clock: Arc<dyn Clock>,
    cached: RwLock<Cached>,
    /// Locked during a request.
    refreshing: Mutex<()>,
}

/// All times are those of [`Clock::monotonic`].
#[derive(Clone, Default)]
struct Cached {
    keys: Arc<KeySet>,
    /// When the keys were received.
    at: Option<Duration>,
    /// The last request for them.
    tried: Option<Attempt>,
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    at: Duration,
    failed: bool,
}

impl Cached {
    /// Whether it is too early for another request.
    fn must_pause(&self, now: Duration) -> bool {
        self.tried.is_some_and(|Attempt { at, failed }| {
            now.saturating_sub(at) < if failed { PAUSE_AFTER_FAILURE } else { PAUSE }
        })
    }

    fn age(&self, now: Duration) -> Option<Duration> {
        self.at.map(|at| now.saturating_sub(at))
    }
}

impl KeyCache {
    pub(super) fn new(source: KeySource, fetcher: Fetcher, clock: Arc<dyn Clock>) -> Self {
        Self { source, fetcher, clock, cached: RwLock::default(), refreshing: Mutex::default() }
    }

    /// Returns the issuer's keys. Requests them if they are old, or if the key `kid` is unknown.
    pub(super) async fn get(&self, kid: Option<&str>) -> Result<Arc<KeySet>, FetchError> {
        let cached = self.cached();
        let has_key = |cached: &Cached| cached.keys.find(kid).is_some();
        match cached.age(self.clock.monotonic()) {
            Some(age) if age < FRESH && has_key(&cached) => return Ok(cached.keys),
            // Only one caller refreshes the keys. The others use the old ones.
            Some(age) if age < STALE && has_key(&cached) => {
                if let Ok(_refreshing) = self.refreshing.try_lock()
                    && !self.cached().must_pause(self.clock.monotonic())
                {
                    // The error was logged, and the old keys stay valid.
                    let _ = self.refresh().await;
                }
                return Ok(self.cached().keys);
            }
            _ => {}
        }
        let _refreshing = self.refreshing.lock().await;
        let cached = self.cached();
        let age = cached.age(self.clock.monotonic());
        if has_key(&cached) && age.is_some_and(|age| age < FRESH) {
            return Ok(cached.keys);
        }
        if !cached.must_pause(self.clock.monotonic()) {
            self.refresh().await?;
            return Ok(self.cached().keys);
        }
        if age.is_some_and(|age| age < STALE) {
            return Ok(cached.keys);
        }
        let (KeySource::Url(url) | KeySource::Discovery(url)) = &self.source;
        Err(FetchError::Failed {
            url: url.clone(),
            reason: "the last request failed a moment ago, and the next one must wait".to_owned(),
        })
    }

    pub(super) fn is_failing(&self) -> bool {
        let is_recent = |at| self.clock.monotonic().saturating_sub(at) < REPORT_FAILURE_FOR;
        self.cached().tried.is_some_and(|Attempt { at, failed }| failed && is_recent(at))
    }

    async fn refresh(&self) -> Result<(), FetchError> {
        let fetched = self.fetch().await.inspect_err(|error| {
            tracing::warn!(%error, "cannot get the keys of an issuer");
        });
        let now = self.clock.monotonic();
        let mut cached = self.cached.write().unwrap_or_else(PoisonError::into_inner);
        cached.tried = Some(Attempt { at: now, failed: fetched.is_err() });
        *cached = Cached { keys: Arc::new(fetched?), at: Some(now), tried: cached.tried };
        Ok(())
    }

    /// Requests the keys without using the cache.
    pub(super) async fn fetch(&self) -> Result<KeySet, FetchError> {
        let url = match &self.source {
            KeySource::Url(url) => address(url)?,
            KeySource::Discovery(issuer) => {
                Description::fetch(issuer, &self.fetcher).await?.keys()?
            }
        };
        Ok(self.fetcher.get::<JwkSet>(&url, "a set of keys").await?.into())
    }

    fn cached(&self) -> Cached {
        self.cached.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

#[derive(Debug, Deserialize)]
struct JwkSet {
    /// Each is decoded on its own, so that unsupported keys are no error.
    keys: Vec<Value>,
}

/// The keys of an issuer that can verify tokens, by their `kid`.
#[derive(Debug, Default)]
pub(super) struct KeySet {
    named: HashMap<String, PublicKey>,
    /// The key without a `kid`, if there is exactly one.
    nameless: Option<PublicKey>,
}

impl From<JwkSet> for KeySet {
    fn from(jwks: JwkSet) -> Self {
        let mut set = Self::default();
        let mut nameless = 0;
        for key in jwks.keys.into_iter().take(MAX_KEYS) {
            let Some((kid, key)) = read(key) else { continue };
            if let Some(kid) = kid {
                // Of two keys with the same name, the first one counts.
                set.named.entry(kid).or_insert(key);
            } else {
                nameless += 1;
                set.nameless = (nameless == 1).then_some(key);
            }
        }
        set
    }
}

impl KeySet {
    /// The key of a token. A token without a `kid` can only use the single key of a set.
    pub(super) fn find(&self, kid: Option<&str>) -> Option<&PublicKey> {
        let Some(kid) = kid else {
            let mut all = self.named.values().chain(&self.nameless);
            let only = all.next()?;
            return all.next().is_none().then_some(only);
        };
        self.named.get(kid)
    }
}

fn read(key: Value) -> Option<(Option<String>, PublicKey)> {
    let jwk: Jwk = serde_json::from_value(key).ok()?;
    let usage = &jwk.common.public_key_use;
    let operations = &jwk.common.key_operations;
    let signs = usage.as_ref().is_none_or(|usage| *usage == PublicKeyUse::Signature);
    let verifies = operations.as_ref().is_none_or(|all| all.contains(&KeyOperations::Verify));
    if !signs || !verifies {
        return None;
    }
    let key = DecodingKey::from_jwk(&jwk).ok()?;
    // `jsonwebtoken` does not check that the length of a point matches its curve.
    let is_point =
        |size: usize| key.try_get_as_bytes().is_ok_and(|point| point.len() == 1 + 2 * size);
    let usual = match &jwk.algorithm {
        AlgorithmParameters::RSA(_) => Algorithm::RS256,
        AlgorithmParameters::EllipticCurve(ec) => match ec.curve {
            EllipticCurve::P256 if is_point(32) => Algorithm::ES256,
            EllipticCurve::P384 if is_point(48) => Algorithm::ES384,
            _ => return None,
        },
        AlgorithmParameters::OctetKeyPair(pair) if pair.curve == EllipticCurve::Ed25519 => {
            Algorithm::EdDSA
        }
        _ => return None,
    };
    let algorithm = match jwk.common.key_algorithm {
        None => usual,
        Some(named) => Algorithm::try_from(named).ok().filter(|named| is_for(*named, usual))?,
    };
    Some((jwk.common.key_id, PublicKey { algorithm, key }))
}

/// Whether a key can be for `named`, if keys of its type are usually for `usual`.
fn is_for(named: Algorithm, usual: Algorithm) -> bool {
    use Algorithm::{PS256, RS256, RS384, RS512};
    named == usual || usual == RS256 && matches!(named, RS384 | RS512 | PS256)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Example keys of RFC 7517 (appendix A.1) and RFC 8037 (appendix A.2).
    const X: &str = "MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4";
    const Y: &str = "4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM";
    const ED: &str = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";

    fn set(keys: &Value) -> KeySet {
        serde_json::from_value::<JwkSet>(json!({ "keys": keys })).unwrap().into()
    }

    fn ec(kid: &str) -> Value {
        json!({ "kty": "EC", "crv": "P-256", "kid": kid, "x": X, "y": Y })
    }

    #[test]
    fn each_key_has_one_algorithm_and_is_for_signatures() {
        let check = |key: Value, wanted: Option<Algorithm>| {
            let found = read(key.clone()).map(|(_, key)| key.algorithm);
            assert_eq!(found, wanted, "{key}");
        };
        let rsa = |more: Value| {
            let mut key = json!({ "kty": "RSA", "n": X, "e": "AQAB" });
            key.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            key
        };
        check(ec("a"), Some(Algorithm::ES256));
        check(json!({ "kty": "OKP", "crv": "Ed25519", "x": ED }), Some(Algorithm::EdDSA));
        check(rsa(json!({})), Some(Algorithm::RS256));
        check(rsa(json!({ "alg": "PS256", "use": "sig" })), Some(Algorithm::PS256));
        check(rsa(json!({ "alg": "RS512", "key_ops": ["verify"] })), Some(Algorithm::RS512));
        for wrong in [
            json!({ "alg": "ES256" }),
            json!({ "alg": "HS256" }),
            json!({ "alg": "none" }),
            json!({ "use": "enc" }),
            json!({ "key_ops": ["sign"] }),
        ] {
            check(rsa(wrong), None);
        }
        check(json!({ "kty": "oct", "k": X }), None);
        check(json!({ "kty": "EC", "crv": "P-256", "alg": "ES384", "x": X, "y": Y }), None);
        check(json!({ "kty": "EC", "crv": "P-384", "x": X, "y": Y }), None);
        check(json!({ "kty": "EC", "crv": "secp256k1", "x": X, "y": Y }), None);
        check(json!({ "kty": "EC", "crv": "P-256", "x": X }), None);
        check(json!("nothing"), None);
    }

    #[test]
    fn a_token_without_a_key_id_uses_the_single_key() {
        let one = set(&json!([ec("a"), { "kty": "oct", "kid": "b", "k": X }]));
        assert!(one.find(None).is_some() && one.find(Some("a")).is_some());
        assert!(one.find(Some("b")).is_none() && one.find(Some("")).is_none());
        let two = set(&json!([ec("a"), ec("b")]));
        assert!(two.find(None).is_none() && two.find(Some("b")).is_some());
        assert!(set(&json!([])).find(None).is_none());
        let nameless = json!({ "kty": "OKP", "crv": "Ed25519", "x": ED });
        assert!(set(&json!([nameless])).find(None).is_some());
        assert!(set(&json!([nameless, nameless])).find(None).is_none());
    }

    #[test]
    fn a_set_has_at_most_64_keys() {
        let keys: Vec<_> = (0..=MAX_KEYS).map(|number| ec(&number.to_string())).collect();
        let set = set(&keys.into());
        assert!(set.find(Some("63")).is_some() && set.find(Some("64")).is_none());
    }
}
