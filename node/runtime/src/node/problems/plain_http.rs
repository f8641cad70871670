//! The problem of a node that serves plain HTTP to other machines although nobody has chosen that.

use super::{Code, Facts, Problem};

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    Vec::from_iter(facts.node.plain_http.awaits_decision().then(|| {
        Problem::new(
            Code::PlainHttp,
            "this node accepts unencrypted tokens from other machines, as it did before its upgrade",
            "give clients and edges https:// addresses and the CA that `kvs ca` prints, and then set \
             `allow_plain_http: false`; if a proxy or a mesh encrypts the traffic, set it to true",
        )
    }))
}
