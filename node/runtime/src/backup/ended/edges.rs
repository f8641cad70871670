//! What a restored hub takes from the later records of its edges: their secrets, which end those of replaced devices, and
//! the loss of prefixes.

use kvs_core::{Body, ContentType, Value, Version, rules};
use kvs_edge::invitation::Grant;
use kvs_edge::is_within;

use crate::database::edges::EdgeRecord;
use crate::database::edges::terms::{EnrolmentTerms, Terms};

/// The body that the record of an edge, an enrolment or a secret gets. Nothing if the backup does not know the edge.
pub(super) fn replayed(ours: Option<&Version>, theirs: &Version) -> Option<Body> {
    let record = match (ours.and_then(rules::parse), rules::parse(theirs)) {
        (Some(EdgeRecord::Grant(_, ours)), Some(EdgeRecord::Grant(user, theirs))) => {
            EdgeRecord::Grant(user, narrowed(&ours, theirs))
        }
        (Some(EdgeRecord::Enrolment(_, ours)), Some(EdgeRecord::Enrolment(user, theirs))) => {
            let terms = narrowed(&ours.terms, theirs.terms.clone());
            EdgeRecord::Enrolment(user, EnrolmentTerms { terms, ..theirs })
        }
        (_, Some(EdgeRecord::Secret(..)) | None) => return Some(theirs.body.clone()),
        _ => return None,
    };
    Some(Body::Value(Value::plain(ContentType::JSON, serde_json::to_vec(&record).ok()?.into())))
}

/// The later terms, with only the prefixes that both have. The route stays, since the backup may lack the authorities of
/// a later one.
fn narrowed(ours: &Terms, theirs: Terms) -> Terms {
    let owned = |terms: &Terms| terms.owned().cloned().collect::<Vec<_>>();
    let pull = common(&ours.grant.pull, &theirs.grant.pull);
    let push = common(&ours.grant.push, &theirs.grant.push);
    let mut draining = common(&owned(ours), &owned(&theirs));
    draining.retain(|prefix| !push.contains(prefix));
    let grant = Grant { pull, push, ..theirs.grant.clone() };
    Terms { grant, draining, route: ours.route.clone(), ..theirs }
}

/// The prefixes of the keys that are within both lists.
fn common(one: &[String], other: &[String]) -> Vec<String> {
    let covers = |all: &[String], key: &str| all.iter().any(|prefix| is_within(key, prefix));
    let of_one = one.iter().filter(|prefix| covers(other, prefix));
    let of_other = other.iter().filter(|prefix| covers(one, prefix) && !one.contains(prefix));
    of_one.chain(of_other).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn terms(pull: &[&str], push: &[&str], draining: &[&str]) -> Terms {
        let texts = |all: &[&str]| all.iter().map(|&text| text.to_owned()).collect();
        let grant = Grant { pull: texts(pull), push: texts(push), ..Grant::default() };
        Terms { grant, draining: texts(draining), ..Terms::default() }
    }

    #[test]
    fn an_edge_loses_prefixes_and_gains_none() {
        let ours = terms(&["same", "gone", "wide", "narrow/a"], &["state", "orders"], &[]);
        let theirs = terms(&["same", "new", "wide/a", "narrow"], &["state", "logs"], &["orders"]);
        let expected = terms(&["same", "narrow/a", "wide/a"], &["state"], &["orders"]);
        assert_eq!(narrowed(&ours, theirs), expected);
    }
}
