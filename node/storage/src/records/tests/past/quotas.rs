//! The use of a quota, through the same histories.

use kvs_core::quota::{QuotaRule, Usage};
use tokio_util::sync::CancellationToken;

use super::*;

impl Fixture {
    fn limit(&mut self, prefix: &str, max_keys: Option<u64>) {
        let rule = QuotaRule { prefix: prefix.to_owned(), max_keys, max_bytes: None };
        let json = serde_json::to_vec(&rule).unwrap();
        let body = Body::Value(Value::plain(ContentType::JSON, json.into()));
        self.apply(
            RuleKind::Quota.record(prefix).unwrap(),
            Command::put(body, VersionId::new(Uuid::new_v4())),
        );
    }

    fn assert_quotas_match_rows(&self) {
        let stop = CancellationToken::new();
        assert_eq!(self.quotas.all().len(), PREFIXES.len());
        for quota in self.quotas.all() {
            let rows = self.view().usage(&quota.prefix, 1, &stop).unwrap().total;
            // A count would hide a mistake. Only an expiry needs one, and that changes no total of bytes.
            assert!(!quota.is_counted() || quota.state().1.all_bytes() == rows.all_bytes());
            self.quotas.count(&quota, &self.store, UnixMillis(self.now), &stop).unwrap();
            assert_eq!(quota.state().1, rows, "{:?}", quota.prefix);
        }
    }
}

#[test]
fn a_committed_write_counts_once_while_its_request_still_has_the_reservation() {
    let mut node = Fixture::new();
    node.limit("a", Some(2));
    let quota = node.quotas.all().remove(0);
    let reserve = |id| quota.clone().reserve(id, Usage { keys: 1, ..Usage::default() }, &[]);
    let [first, second, third] = [(); 3].map(|()| VersionId::new(Uuid::new_v4()));

    let committed = reserve(first).unwrap();
    let body = Body::Value(Value::plain(ContentType::JSON, "1".into()));
    node.apply(record("a/first"), Command::put(body, first));
    let waiting = reserve(second).unwrap();
    drop(committed);
    assert!(reserve(third).is_err());
    drop(waiting);
    assert!(reserve(third).is_ok());
}

proptest! {
    #[test]
    fn the_use_of_a_quota_is_always_that_of_its_rows(
        before in prop::collection::vec((step(), Just(true)), 0..20),
        steps in prop::collection::vec((prop_oneof![9 => step(), 1 => Just(Step::Erase("a/b", 9))], 0..100_usize), 1..60),
    ) {
        let (mut world, mut sent) = (World::after(before), Vec::new());
        world.on_both(|node| PREFIXES.into_iter().for_each(|prefix| node.limit(prefix, None)));
        for (step, late) in steps {
            world.on_both(|node| node.now += 1);
            world.take(&step);
            // The second node also gets versions late and twice, several in one commit.
            sent.extend(world.nodes[0].view().row(&record("a")).unwrap().map(|(_, version)| version));
            let writes = sent.iter().skip(late % 20).take(late % 7).map(|it| Write { record: record("a"), command: Command::Merge(it.clone()) });
            let Fixture { applier, store, now, .. } = &mut world.nodes[1];
            applier.apply(&*store, writes, &[], UnixMillis(*now), Flush::Later).unwrap();
            world.nodes.iter().for_each(Fixture::assert_quotas_match_rows);
        }
    }
}
