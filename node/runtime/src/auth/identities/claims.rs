//! The claims of external tokens, and the user and groups that they result in.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use kvs_core::UnixMillis;
use kvs_core::account::{Name, NameError};
use kvs_core::token::{Period, TokenError, UnixSeconds};
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// Limit for the groups of a token. Further ones are ignored.
const MAX_GROUPS: usize = 1_000;
/// Limit for the ignored groups that are logged, since an issuer may always create new ones.
const MAX_LOGGED: usize = 1_000;

/// The claims of a token. A claim that occurs twice is an error, so that no two readers can see different values.
#[derive(Debug)]
pub(super) struct Claims(BTreeMap<String, Value>);

impl<'de> Deserialize<'de> for Claims {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(ClaimsVisitor)
    }
}

struct ClaimsVisitor;

impl<'de> Visitor<'de> for ClaimsVisitor {
    type Value = Claims;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("the claims of a token")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Claims, A::Error> {
        let mut claims = BTreeMap::new();
        while let Some((name, value)) = members.next_entry::<String, Value>()? {
            if claims.insert(name, value).is_some() {
                return Err(A::Error::custom("a claim comes twice"));
            }
        }
        Ok(Claims(claims))
    }
}

impl Claims {
    /// Checks audience and period.
    pub(super) fn check(
        &self,
        audience: &str,
        now: UnixMillis,
        drift: Duration,
    ) -> Result<Period, TokenError> {
        if !self.texts("aud").any(|found| found == audience) {
            let found = self.texts("aud").collect::<Vec<_>>().join(", ");
            return Err(TokenError::Audience { found, expected: audience.to_owned() });
        }
        let period = self.period()?;
        period.check(now, drift)?;
        Ok(period)
    }

    /// Adds the claims that the issuer names elsewhere for the same user. Those of the token take precedence.
    pub(super) fn complete(&mut self, mut further: Self) {
        // A verification counts only for the address that it came with.
        match self.text("email") {
            None => _ = self.0.remove("email_verified"),
            own if own != further.text("email") => _ = further.0.remove("email_verified"),
            Some(_) => {}
        }
        for (name, value) in further.0 {
            if self.lacks(&name) {
                self.0.insert(name, value);
            }
        }
    }

    fn lacks(&self, name: &str) -> bool {
        self.0.get(name).is_none_or(Value::is_null)
    }

    fn period(&self) -> Result<Period, TokenError> {
        let end = self.time("exp")?.ok_or(TokenError::Malformed("it has no end (exp)"))?;
        let start = self.time("iat")?.max(self.time("nbf")?);
        Ok(Period { start, end })
    }

    /// A point in time. Some issuers write fractions.
    fn time(&self, name: &str) -> Result<Option<UnixSeconds>, TokenError> {
        let Some(value) = self.0.get(name) else { return Ok(None) };
        let whole = value.as_u64();
        let fraction = || {
            let seconds = value.as_f64().filter(|seconds| *seconds >= 0.0)?;
            Some(Duration::try_from_secs_f64(seconds).ok()?.as_secs())
        };
        let seconds = whole.or_else(fraction);
        seconds.map(|at| Some(UnixSeconds(at))).ok_or(TokenError::Malformed("a time is no number"))
    }

    /// A claim that is a string.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_str()
    }

    fn is_true(&self, name: &str) -> bool {
        self.0.get(name) == Some(&Value::Bool(true))
    }

    /// A claim that is a string or a list of strings.
    pub(super) fn texts(&self, name: &str) -> impl Iterator<Item = &str> {
        self.values(name).iter().filter_map(Value::as_str)
    }

    /// A claim as a list.
    fn values(&self, name: &str) -> &[Value] {
        match self.0.get(name) {
            Some(Value::Array(values)) => values,
            one => one.map_or(&[], std::slice::from_ref),
        }
    }

    /// Whether the issuer left a claim out because it was too large, as Entra ID does with more than 200 groups:
    /// <https://openid.net/specs/openid-connect-core-1_0.html#AggregatedDistributedClaims>.
    fn is_distributed(&self, name: &str) -> bool {
        self.0.get("_claim_names").is_some_and(|names| names.get(name).is_some())
    }
}

/// Maps claims to a user and groups.
#[derive(Debug)]
pub(super) struct Mapping {
    /// Precedes all names.
    pub(super) prefix: String,
    /// The claim with the user.
    pub(super) user: String,
    /// The claim with the groups.
    pub(super) groups: Option<String>,
    /// Prefixes of other issuers' names, which this issuer must not use.
    pub(super) others: Vec<String>,
    pub(super) ignored: IgnoredGroups,
}

impl Mapping {
    /// The user and their groups, without those that cannot be groups here.
    pub(super) fn apply(&self, claims: &Claims) -> Result<(Name, Vec<Name>), TokenError> {
        let user = claims.text(&self.user).filter(|user| !user.is_empty());
        let user = user.ok_or(TokenError::Malformed("its claims name no user"))?;
        // With some issuers, users can enter any address.
        if self.user == "email" && !claims.is_true("email_verified") {
            return Err(TokenError::Malformed("its issuer has not verified the email address"));
        }
        let unmapped = |_reason| TokenError::Unmapped(format!("{}{user}", self.prefix));
        let user = self.name(user).map_err(unmapped)?;
        let groups = self.groups.as_deref().map(|claim| self.groups(claims, claim));
        Ok((user, groups.unwrap_or_default()))
    }

    /// Whether a claim that [`Self::apply`] reads is absent.
    pub(super) fn misses_any(&self, claims: &Claims) -> bool {
        let verification = (self.user == "email").then_some("email_verified");
        let groups = self.groups.as_deref().filter(|claim| !claims.is_distributed(claim));
        [Some(self.user.as_str()), verification, groups]
            .into_iter()
            .flatten()
            .any(|claim| claims.lacks(claim))
    }

    pub(super) fn has_too_many_groups(&self, claims: &Claims) -> bool {
        self.groups.as_deref().is_some_and(|claim| claims.is_distributed(claim))
    }

    /// Whether the issuer can use this local name.
    pub(super) fn owns(&self, name: &Name) -> bool {
        name.as_str().strip_prefix(&self.prefix).is_some_and(|text| self.name(text).is_ok())
    }

    fn groups(&self, claims: &Claims, claim: &str) -> Vec<Name> {
        if claims.is_distributed(claim) {
            self.ignored.log(claim, "the issuer left all groups out of a token, as too many");
        }
        let values = claims.values(claim);
        if let Some(first) = values.get(MAX_GROUPS) {
            self.ignored.log(&shown(first), &format!("a token has more than {MAX_GROUPS} groups"));
        }
        let group = |value: &Value| {
            let name = match value.as_str() {
                Some(text) => self.name(text),
                None => Err("it is no text".to_owned()),
            };
            name.inspect_err(|reason| self.ignored.log(&shown(value), reason)).ok()
        };
        values.iter().take(MAX_GROUPS).filter_map(group).collect()
    }

    /// The local name of a user or group, or why it is not allowed.
    fn name(&self, text: &str) -> Result<Name, String> {
        let name = format!("{}{text}", self.prefix);
        if let Some(other) = self.others.iter().find(|other| name.starts_with(*other)) {
            return Err(format!("names that begin with {other} are another issuer's"));
        }
        name.parse().map_err(|error: NameError| error.to_string())
    }
}

fn shown(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Logs groups of an issuer's tokens that cannot be groups here, each once.
#[derive(Debug)]
pub(super) struct IgnoredGroups {
    issuer: String,
    logged: Mutex<BTreeSet<String>>,
}

impl IgnoredGroups {
    pub(super) fn new(issuer: &str) -> Self {
        Self { issuer: issuer.to_owned(), logged: Mutex::default() }
    }

    pub(super) fn log(&self, group: &str, reason: &str) {
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.len() < MAX_LOGGED && logged.insert(group.to_owned()) {
            tracing::warn!(issuer = self.issuer, group, reason, "a group of a token is ignored");
        }
    }

    #[cfg(test)]
    pub(super) fn logged(&self) -> Vec<String> {
        self.logged.lock().unwrap().iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMillis = UnixMillis(1_000_000);
    const DRIFT: Duration = Duration::from_secs(10);

    fn claims(json: &str) -> Claims {
        serde_json::from_str(json).unwrap()
    }

    fn checked(json: &str) -> Result<Period, TokenError> {
        claims(json).check("kvs", NOW, DRIFT)
    }

    #[test]
    fn audience_and_period_are_checked() {
        for good in [
            r#"{"aud":"kvs","exp":1001}"#,
            r#"{"aud":["other","kvs"],"exp":1001,"iat":1010,"nbf":1}"#,
            r#"{"aud":"kvs","exp":1001.5,"iat":999.9}"#,
        ] {
            assert!(checked(good).is_ok(), "{good}");
        }
        let malformed = |what| Err(TokenError::Malformed(what));
        assert_eq!(checked(r#"{"aud":"kvs"}"#), malformed("it has no end (exp)"));
        assert_eq!(checked(r#"{"aud":"kvs","exp":"1001"}"#), malformed("a time is no number"));
        assert_eq!(
            checked(r#"{"aud":"kvs","exp":1001,"nbf":-1}"#),
            malformed("a time is no number")
        );
        let expired = Err(TokenError::Expired(UnixSeconds(1_000)));
        assert_eq!(checked(r#"{"aud":"kvs","exp":1000}"#), expired);
        let early = Err(TokenError::NotYetValid(UnixSeconds(1_011)));
        assert_eq!(checked(r#"{"aud":"kvs","exp":2000,"nbf":1011,"iat":1}"#), early);
        for (aud, found) in
            [(r#""other""#, "other"), ("[]", ""), (r#"["a","kvsx"]"#, "a, kvsx"), ("7", "")]
        {
            let expected = TokenError::Audience { found: found.into(), expected: "kvs".into() };
            assert_eq!(checked(&format!(r#"{{"aud":{aud},"exp":1001}}"#)), Err(expected));
        }
    }

    #[test]
    fn a_claim_that_occurs_twice_is_an_error() {
        assert!(serde_json::from_str::<Claims>(r#"{"sub":"a","sub":"root"}"#).is_err());
        assert!(serde_json::from_str::<Claims>("[]").is_err());
    }

    fn mapping(prefix: &str, user: &str, others: &[&str]) -> Mapping {
        Mapping {
            prefix: prefix.to_owned(),
            user: user.to_owned(),
            groups: Some("groups".to_owned()),
            others: others.iter().map(|other| (*other).to_owned()).collect(),
            ignored: IgnoredGroups::new("https://issuer.example"),
        }
    }

    fn names(mapping: &Mapping, json: &str) -> Result<(String, Vec<String>), TokenError> {
        let (user, groups) = mapping.apply(&claims(json))?;
        Ok((user.to_string(), groups.iter().map(Name::to_string).collect()))
    }

    #[test]
    fn users_and_groups_have_the_prefix_and_invalid_groups_are_ignored() {
        let mapping = mapping("a:", "email", &[]);
        let of = |json: &str| {
            names(&mapping, &json.replace("{\"email\"", "{\"email_verified\":true,\"email\""))
        };
        let (user, groups) = of(r#"{"email":"ann@b.c","groups":["x","a\tb","y",7]}"#).unwrap();
        assert_eq!((user.as_str(), groups), ("a:ann@b.c", vec!["a:x".into(), "a:y".into()]));
        assert_eq!(of(r#"{"email":"ann","groups":"x"}"#).unwrap().1, ["a:x"]);
        assert_eq!(of(r#"{"email":"ann"}"#).unwrap().1, Vec::<String>::new());
        let no_user = TokenError::Malformed("its claims name no user");
        for json in [r#"{"sub":"ann"}"#, r#"{"email":""}"#, r#"{"email":["ann"]}"#] {
            assert_eq!(of(json), Err(no_user.clone()), "{json}");
        }
        let unverified = TokenError::Malformed("its issuer has not verified the email address");
        for claim in ["", r#","email_verified":false"#, r#","email_verified":"true""#] {
            let json = format!(r#"{{"sub":"ann","email":"ann"{claim}}}"#);
            assert_eq!(of(&json), Err(unverified.clone()), "{json}");
        }
        let unmapped = TokenError::Unmapped("a:ann\n".to_owned());
        assert_eq!(of(r#"{"email":"ann\n"}"#), Err(unmapped));
    }

    #[test]
    fn further_claims_fill_gaps_and_verify_only_their_own_address() {
        let mapping = mapping("a:", "email", &[]);
        let verified = r#"{"email":"ann","email_verified":true,"groups":["x"]}"#;
        let unverified = r#"{"email":"ann","groups":["x"]}"#;
        for (token, further, groups) in [
            ("{}", verified, Some(1)),
            (r#"{"email":"ann","groups":null}"#, verified, Some(1)),
            (r#"{"email":"ann","groups":[]}"#, verified, Some(0)),
            (r#"{"email":"ann","email_verified":false}"#, verified, None),
            (r#"{"email":"root"}"#, verified, None),
            (r#"{"email_verified":true}"#, unverified, None),
        ] {
            let mut all = claims(token);
            assert!(mapping.misses_any(&all), "{token}");
            all.complete(claims(further));
            assert_eq!(mapping.apply(&all).ok().map(|names| names.1.len()), groups, "{token}");
        }
        assert!(!mapping.misses_any(&claims(verified)));
    }

    #[test]
    fn an_ignored_group_is_logged_once() {
        let mapping = mapping("a:", "sub", &["a:b:"]);
        let many: Vec<String> = (0..=MAX_GROUPS).map(|number| format!("\"{number}\"")).collect();
        for _ in 0..2 {
            let json = r#"{"sub":"ann","groups":["x","a\tb","b:y",7]}"#;
            assert_eq!(names(&mapping, json).unwrap().1, ["a:x"]);
            let json = r#"{"sub":"ann","_claim_names":{"groups":"src1"}}"#;
            assert_eq!(names(&mapping, json).unwrap().1, Vec::<String>::new());
            let json = format!(r#"{{"sub":"ann","groups":[{}]}}"#, many.join(","));
            assert_eq!(names(&mapping, &json).unwrap().1.len(), MAX_GROUPS);
        }
        assert_eq!(mapping.ignored.logged(), ["1000", "7", "a\tb", "b:y", "groups"]);
    }

    #[test]
    fn an_issuer_cannot_use_the_names_of_another_one() {
        let any = mapping("", "sub", &["corp:", "system:serviceaccount"]);
        assert_eq!(names(&any, r#"{"sub":"root"}"#).unwrap().0, "root");
        for name in ["corp:ann", "system:serviceaccount:shop:cart"] {
            let error = names(&any, &format!(r#"{{"sub":"{name}"}}"#)).unwrap_err();
            assert_eq!(error, TokenError::Unmapped(name.to_owned()));
        }
    }
}
