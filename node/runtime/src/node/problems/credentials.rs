//! Problems with what expires or is reloaded: certificates, tokens, the keys of issuers, and the configuration.

use kvs_core::UnixMillis;
use kvs_system::format::utc;

use super::{Code, Facts, Problem};
use crate::auth::expiring::expires_soon;
use crate::node::expiry::{Credential, Expiry};
use crate::node::loaded::{FileSet, Loaded};

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let (node, loaded) = (facts.node, facts.node.loaded.all());
    let expiries = loaded.values().flat_map(|files| &files.expiries).chain(&facts.disk.expiries);
    // An empty node has not received the renewed token of its edge yet.
    let expiries = expiries.filter(|one| one.kind != Credential::EdgeToken || !node.is_empty());
    let expiring = expiries.filter_map(|expiry| of_expiry(expiry, node.database.now()));
    let reloads = loaded.iter().filter_map(|(files, state)| of_reload(*files, state));
    expiring.chain(reloads).chain(node.identities.failing().map(of_issuer)).collect()
}

pub fn of_expiry(expiry: &Expiry, now: UnixMillis) -> Option<Problem> {
    let Expiry { kind, setting, name, start, end } = expiry;
    let Handling { what, before, after, next_step } = Handling::of(*kind);
    let (code, state) = if now > *end {
        (after, "has expired")
    } else if now < *start && *kind == Credential::Certificate {
        (Code::CertificateNotYetValid, "is not valid yet")
    } else if expires_soon(*start, *end, now) {
        (before?, "expires soon")
    } else {
        return None;
    };
    let (start, end) = (utc(start.0), utc(end.0));
    let cause =
        format!("{what} in `{setting}` {state}: the one for {name:?} lasts from {start} to {end}");
    Some(Problem::new(code, cause, format!("if this machine's clock is right, {next_step}")))
}

/// How a kind of credential is reported before and after its expiry.
struct Handling {
    what: &'static str,
    before: Option<Code>,
    after: Code,
    next_step: &'static str,
}

impl Handling {
    const fn of(kind: Credential) -> Self {
        match kind {
            Credential::Certificate => Self {
                what: "a certificate",
                before: Some(Code::CertificateExpiring),
                after: Code::CertificateExpired,
                next_step: "replace the certificate; the node reloads it without a restart",
            },
            Credential::Authority => Self {
                what: "an authority",
                before: Some(Code::AuthorityExpiring),
                after: Code::AuthorityExpired,
                next_step: "replace the certificate of the authority, or remove it if it is not needed",
            },
            // Its successor is only due at its end.
            Credential::RevocationList => Self {
                what: "a revocation list",
                before: None,
                after: Code::RevocationListExpired,
                next_step: "get the current list from the authority; later revocations are unknown until then",
            },
            Credential::EdgeToken => Self {
                what: "the token",
                before: Some(Code::EdgeTokenExpiring),
                after: Code::EdgeTokenExpired,
                next_step: "invite this edge again, or renew the file that has its token",
            },
        }
    }
}

/// The reason of a failure is only in the log, since it may quote a file with secrets.
fn of_reload(files: FileSet, state: &Loaded) -> Option<Problem> {
    if state.has_failed() {
        let what = match files {
            FileSet::Configuration => "its configuration",
            FileSet::Tls => "the files of `tls`",
            FileSet::PeerCredentials => "its cluster file or the files of `peer_tls`",
        };
        return Some(Problem::new(
            Code::LoadFailed,
            format!(
                "this node cannot reload {what}: the previous content stays in use, but a restart may fail"
            ),
            "correct the error in the log; the node keeps trying",
        ));
    }
    (!state.need_restart.is_empty()).then(|| {
        let cause =
            format!("changed settings are not in effect: {}", state.need_restart.join(", "));
        Problem::new(Code::RestartNeeded, cause, "restart this node")
    })
}

/// For `kvs config check`, whose user may read the files.
pub fn unloadable(reason: String) -> Problem {
    Problem::new(
        Code::LoadFailed,
        reason,
        "correct the file, or run the check as the node's user on its machine",
    )
}

fn of_issuer(issuer: &str) -> Problem {
    Problem::new(
        Code::IssuerUnreachable,
        format!(
            "this node cannot get the keys of {issuer}: it uses earlier ones for at most a day"
        ),
        "correct the error in the log",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    fn code(kind: Credential, lifetime: u64, now: u64) -> Option<Code> {
        let (start, end) = (UnixMillis(1), UnixMillis(1 + lifetime));
        let expiry = Expiry { kind, setting: "", name: String::new(), start, end };
        Some(of_expiry(&expiry, UnixMillis(now))?.code)
    }

    #[test]
    fn the_notice_is_an_eighth_of_the_lifetime_and_at_most_thirty_days() {
        for (lifetime, notice) in [(8 * HOUR, HOUR), (365 * 24 * HOUR, 30 * 24 * HOUR)] {
            let (at, end) = (|now| code(Credential::Certificate, lifetime, now), 1 + lifetime);
            assert_eq!(at(0), Some(Code::CertificateNotYetValid));
            assert_eq!([1, end - notice].map(at), [None; 2]);
            assert_eq!([end - notice + 1, end].map(at), [Some(Code::CertificateExpiring); 2]);
            assert_eq!(at(end + 1), Some(Code::CertificateExpired));
        }
    }

    #[test]
    fn a_revocation_list_is_a_problem_only_once_the_next_one_is_due() {
        let codes = [HOUR + 1, HOUR + 2].map(|now| code(Credential::RevocationList, HOUR, now));
        assert_eq!(codes, [None, Some(Code::RevocationListExpired)]);
    }
}
