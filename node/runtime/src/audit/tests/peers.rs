//! What nodes know about each other's logs.

use std::collections::BTreeMap;

use kvs_core::UnixMillis;
use kvs_core::audit::TreeHead;
use kvs_core::audit::tree::{self, SubtreeStore};
use kvs_storage::audit_log::{
    HeadResponse, InvalidResponse, ObservedLog, Rewritten, verify_response,
};
use kvs_storage::store::{MemoryStore, Store as _};

use super::*;

const AT: UnixMillis = UnixMillis(9);

/// A log in memory, with the key of its node.
struct Author {
    store: MemoryStore,
    key: NodeKey,
}

impl Author {
    fn new(entries: u64) -> Self {
        Self::altered(entries, u64::MAX)
    }

    /// The same entries, except for one.
    fn altered(entries: u64, which: u64) -> Self {
        let store = MemoryStore::default();
        let (mut appender, mut batch) = (Appender::default(), Batch::default());
        for at in 0..entries {
            let content = EntryContent {
                event: Event::LoginFailures(u32::from(at == which)),
                subject: Subject::Node,
                key: None,
                outcome: Outcome::Done,
            };
            appender.append(&mut batch, UnixMillis(at), content);
        }
        appender.finish(&mut batch);
        store.write(&batch, Flush::Synced).unwrap();
        let key = NodeKey::open(&store).unwrap();
        Self { store, key }
    }

    /// Signs with the key of another log.
    fn signing_as(self, other: &Self) -> Self {
        let seed = other.store.get(Column::Local, layout::KEY).unwrap().unwrap();
        let mut batch = Batch::default();
        batch.put(Column::Local, layout::KEY, &seed);
        self.store.write(&batch, Flush::Synced).unwrap();
        let key = NodeKey::open(&self.store).unwrap();
        Self { key, ..self }
    }

    fn respond(&self, size: u64, since: Option<u64>) -> HeadResponse {
        let log = LogReader::open(&self.store, Path::new("nowhere")).unwrap();
        let root = tree::root(&log, size).unwrap();
        let head =
            TreeHead { cluster: Uuid::from_u128(1), node: node(), size, root, time: UnixMillis(5) };
        let proof = since.and_then(|since| log.consistency(since, size).unwrap());
        HeadResponse { head: self.key.sign(head), key: *self.key.public(), proof }
    }
}

fn node() -> NodeId {
    NodeId::new(Uuid::from_u128(2))
}

fn verify(
    known: Option<&ObservedLog>,
    response: HeadResponse,
) -> Result<ObservedLog, InvalidResponse> {
    verify_response((Uuid::from_u128(1), node()), known, response, AT)
}

fn why(log: &ObservedLog) -> Option<Rewritten> {
    log.alarm.as_ref().map(|alarm| alarm.why)
}

#[test]
fn a_growing_log_is_consistent() {
    let author = Author::new(1_000);
    let mut log = verify(None, author.respond(3, None)).unwrap();
    for size in [3, 4, 255, 256, 700, 1_000] {
        let since = log.head.head.size;
        log = verify(Some(&log), author.respond(size, Some(since))).unwrap();
        assert_eq!((log.head.head.size, why(&log)), (size, None));
    }
}

#[test]
fn a_rewritten_log_is_detected_and_the_first_proof_is_kept() {
    let author = Author::new(300);
    let seen = verify(None, author.respond(200, None)).unwrap();
    let forger = Author::altered(300, 100).signing_as(&author);
    let cases = [
        (author.respond(150, Some(150)), Rewritten::Shorter),
        (forger.respond(200, Some(200)), Rewritten::Entries),
        (forger.respond(300, Some(200)), Rewritten::NoProof),
        (author.respond(300, None), Rewritten::NoProof),
        (Author::new(300).respond(300, Some(200)), Rewritten::Key),
    ];
    for (response, expected) in cases {
        let alarmed = verify(Some(&seen), response.clone()).unwrap();
        assert_eq!((why(&alarmed), &alarmed.head), (Some(expected), &seen.head));
        assert_eq!(alarmed.alarm.as_ref().unwrap().head, response.head);
        let later = verify(Some(&alarmed), author.respond(300, Some(200))).unwrap();
        assert_eq!(why(&later), Some(expected), "the alarm stays");
    }
    // Before the altered entry, both logs are the same.
    let early = verify(None, author.respond(90, None)).unwrap();
    let grown = verify(Some(&early), forger.respond(300, Some(90))).unwrap();
    assert_eq!(why(&grown), None);
}

#[test]
fn unsigned_heads_and_those_of_other_nodes_are_ignored() {
    let author = Author::new(10);
    let mut forged = author.respond(10, None);
    forged.head.head.size = 9;
    assert_eq!(verify(None, forged), Err(InvalidResponse::Signature));
    let mut other = author.respond(10, None);
    other.key = [3; 32];
    assert_eq!(verify(None, other), Err(InvalidResponse::Signature));
    let (cluster, other) = (Uuid::from_u128(1), Uuid::from_u128(3));
    for expected in [(other, node()), (cluster, NodeId::new(other))] {
        let unrelated = verify_response(expected, None, author.respond(10, None), AT);
        assert_eq!(unrelated, Err(InvalidResponse::Unrelated), "{expected:?}");
    }
}

#[test]
fn a_head_from_before_the_node_had_its_cluster_is_checked_like_any_other() {
    let author = Author::new(10);
    let mut early = author.respond(3, None);
    early.head = author.key.sign(TreeHead { cluster: Uuid::nil(), ..early.head.head });
    let seen = verify_response((Uuid::nil(), node()), None, early, AT).unwrap();
    let grown = verify(Some(&seen), author.respond(10, Some(3))).unwrap();
    assert_eq!((grown.head.head.size, why(&grown)), (10, None));
    let forger = Author::altered(10, 1).signing_as(&author);
    let forged = verify(Some(&seen), forger.respond(10, Some(3))).unwrap();
    assert_eq!(why(&forged), Some(Rewritten::NoProof));
}

#[test]
fn an_observed_log_is_decoded_as_it_was_encoded() {
    let author = Author::new(10);
    let seen = verify(None, author.respond(10, None)).unwrap();
    let alarmed = verify(Some(&seen), author.respond(4, None)).unwrap();
    for log in [seen, alarmed] {
        let row = serde_json::to_vec(&log).unwrap();
        assert_eq!(serde_json::from_slice::<ObservedLog>(&row).unwrap(), log);
    }
}

#[test]
fn small_subtrees_are_computed_from_their_leaves() {
    let author = Author::new(300);
    let log = LogReader::open(&author.store, Path::new("nowhere")).unwrap();
    let (left, right) = (log.node(7, 0).unwrap(), log.node(7, 1).unwrap());
    assert_eq!(tree::node_hash(&left, &right), log.node(8, 0).unwrap());
}

#[tokio::test]
async fn metrics_count_members_only_and_the_logs_of_others_are_kept() {
    let site = Site::new();
    let running = site.start();
    let author = Author::new(10);
    let fine = verify(None, author.respond(10, None)).unwrap();
    let alarmed = verify(Some(&fine), author.respond(4, None)).unwrap();
    let [member, former] = [1, 2].map(|number| NodeId::new(Uuid::from_u128(number)));
    let (node, logs) = (running.node.clone(), BTreeMap::from([(member, fine), (former, alarmed)]));
    let saving =
        kvs_system::task::spawn_blocking(move || node.database().audit().save_peers(logs).unwrap());
    saving.await.unwrap();
    let audit = running.node.database().audit();
    let count = |members: &[NodeId]| {
        let PeerLogMetrics { consistent, rewritten, silent } =
            audit.peer_metrics(&members.iter().copied().collect());
        (consistent, rewritten, silent)
    };
    assert_eq!(count(&[]), (0, 0, 0));
    assert_eq!(count(&[member]), (1, 0, 0));
    assert_eq!(count(&[member, former]), (1, 1, 0));
    assert!(audit.peers()[&former].alarm.is_some());
    running.stop().await.unwrap();
}
