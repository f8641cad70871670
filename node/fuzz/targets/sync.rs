//! Bytes as messages of the repair reconciler: nothing panics, what decodes survives its encoding,
//! whatever is asked is answered, and whatever is answered is taken in or refused.
#![no_main]

use std::convert::Infallible;
use std::sync::LazyLock;

use kvs_core::digest::{DigestItem, DigestKey, DigestTree, Summary, TreePosition, VersionRef};
use kvs_core::reconciliation::{
    DigestRequest, DigestResponse, FetchList, IndexRow, NextStep, Reconciler, Replica, resolve,
    respond,
};
use kvs_core::{Key, RecordId, Timestamp, VersionId};
use libfuzzer_sys::fuzz_target;

const CLOCK: Timestamp = Timestamp::from_bits(1 << 40);

static MINE: LazyLock<Store> = LazyLock::new(|| Store::new(2, 0..90));
static THEIRS: LazyLock<Store> = LazyLock::new(|| Store::new(1, 20..100));

fuzz_target!(|data: &[u8]| {
    if let Ok(request) = DigestRequest::decode(data) {
        assert_eq!(DigestRequest::decode(&request.encode()), Ok(request.clone()));
        // The one refusal: the children of leaves.
        if let Ok(answer) = respond(&request, &*MINE) {
            assert!(DigestResponse::decode(&answer.response.encode()).is_ok());
        }
    }
    if let Ok(response) = DigestResponse::decode(data) {
        assert_eq!(DigestResponse::decode(&response.encode()), Ok(response.clone()));
        for rounds in 0..4 {
            take_in(rounds, response.clone());
        }
    }
    if let Ok(fetch) = FetchList::decode(data) {
        assert_eq!(FetchList::decode(&fetch.encode()), Ok(fetch.clone()));
        assert!(resolve(&fetch, &*MINE).is_ok());
    }
});

/// Gives `response` to a reconciler after some rounds that went well.
fn take_in(rounds: usize, response: DigestResponse) {
    let (mut reconciler, mut request) = Reconciler::start(CLOCK, &*MINE);
    for _ in 0..rounds {
        let answer = respond(&request, &*THEIRS).expect("a real question is answered");
        let round = reconciler.advance(answer.response, &*MINE).expect("a real answer fits");
        let NextStep::Send(next) = round.next else { return };
        request = next;
    }
    if let Ok(round) = reconciler.advance(response, &*MINE)
        && let NextStep::Send(next) = round.next
    {
        assert_eq!(DigestRequest::decode(&next.encode()), Ok(next));
    }
}

struct Store {
    rows: Vec<IndexRow>,
    tree: DigestTree,
}

impl Store {
    fn new(depth: u32, records: std::ops::Range<u8>) -> Self {
        let key = DigestKey::new([7; 32]);
        let mut rows: Vec<_> = records.map(|record| listed(&key, record)).collect();
        rows.sort_by_key(|row| row.position);
        let mut tree = DigestTree::new(depth);
        rows.iter().for_each(|row| tree.add(DigestItem { position: row.position, hash: row.hash }));
        Self { rows, tree }
    }
}

fn listed(key: &DigestKey, record: u8) -> IndexRow {
    let name = Key::client(&record.to_string()).expect("digits are a key");
    let record = RecordId::value(name).encode();
    let entry =
        VersionRef { timestamp: Timestamp::from_bits(1), uuid: VersionId::from_bytes([1; 16]) };
    IndexRow {
        position: key.position(&record),
        hash: key.item_hash(&record, &entry),
        record,
        version: entry,
    }
}

impl Replica for Store {
    type Error = Infallible;

    fn depth(&self) -> u32 {
        self.tree.depth()
    }

    fn summary(&self, level: u32, index: u64) -> Summary {
        self.tree.summary(level, usize::try_from(index).expect("a tree's nodes are in memory"))
    }

    fn list(
        &self,
        start: TreePosition,
        end: Option<TreePosition>,
        limit: usize,
    ) -> Result<Vec<IndexRow>, Infallible> {
        let within =
            |row: &&IndexRow| start <= row.position && end.is_none_or(|end| row.position < end);
        Ok(self.rows.iter().filter(within).take(limit).cloned().collect())
    }
}
