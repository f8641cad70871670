//! Writes that carry the session of their client. A request mostly waits until its node has what the session knows, so
//! these tests call the operations directly, with a session that knows a write which arrives only afterwards.

use std::time::Duration;

use kvs_client::TransferRequest;
use kvs_config::Settings;
use kvs_core::{
    Body, Command, Condition, ContentType, Kind, NodeId, Origin, Prefix, RecordId, Timestamp,
    UnixMillis, Value, Version,
};
use kvs_runtime::node::running::Running;
use kvs_storage::records::RecordPosition;
use kvs_storage::writer::Write;
use kvs_system::time::SystemClock;
use uuid::Uuid;

use super::acks::AckParameters;
use super::rollback::RollbackRequest;
use super::transfer::{Transfer, TransferKind};
use super::write::{Change, Intent, commit};
use super::*;

#[derive(Clone, Copy, Debug)]
enum Overwrite {
    Put,
    Copy,
    Rollback,
}

fn context(node: &Arc<Node>) -> Context {
    let (caller, client) = (Caller::local_admin(), ClientAddress::default());
    Context {
        node: node.clone(),
        caller,
        client,
        session: SessionState::default(),
        body_room: None,
    }
}

fn body(text: &'static str) -> Body {
    Body::Value(Value::plain(ContentType::JSON, text.into()))
}

async fn put(context: &Context, key: &Key, text: &'static str) -> Version {
    let intent = Intent::new(key.clone(), Change::Put(body(text), None), Condition::Always);
    commit(context, &intent).await.unwrap();
    values::current(context, key).await.unwrap()
}

/// Gives `key` the value 1 again, which it had in the version `first`.
async fn overwrite(context: &Context, how: Overwrite, key: &Key, first: &Version) {
    let acks = AckParameters::default();
    match how {
        Overwrite::Put => drop(put(context, key, "1").await),
        Overwrite::Copy => {
            let (from, to) = ("source".to_owned(), key.to_string());
            let request = TransferRequest { from, to, recursive: false, replace: true };
            let copy = Transfer::new(context, TransferKind::Copy, request, acks, Duration::ZERO);
            copy.unwrap().run(None).await.unwrap();
        }
        Overwrite::Rollback => {
            let request = RollbackRequest {
                prefix: Prefix::Under(key.clone()),
                moment: Some(history::moment(context, first.timestamp.millis(), true).unwrap()),
                backup: None,
                from: RecordPosition::first(Kind::Value),
                until: Some(UnixMillis(u64::MAX)),
                may_open: false,
            };
            rollback::execute(context, request, acks).await.unwrap();
        }
    }
    assert_eq!(values::current(context, key).await.unwrap().body, body("1"), "{how:?}");
}

/// The number of conflicts after a write of another node has arrived, which the client overwrote before.
async fn conflicts(node: &Arc<Node>, how: Overwrite, is_in_session: bool) -> usize {
    let key = Key::client(&format!("{how:?}-{is_in_session}")).unwrap();
    let first = put(&context(node), &key, "1").await;
    // A rollback returns to a millisecond, which must not have the second version too.
    let later = Timestamp::at(UnixMillis(first.timestamp.millis().0 + 1));
    node.database().writer().advance_clock(later).await.unwrap();
    let second = put(&context(node), &key, "2").await;
    let origin = Origin { node: NodeId::new(Uuid::new_v4()), ..second.origin };
    let remote = Version { origin, uuid: values::new_version_id(), body: body("3"), ..second };

    let client = context(node);
    if is_in_session {
        client.session.with(|session| session.known.add(origin.node, remote.timestamp));
    }
    overwrite(&client, how, &key, &first).await;

    let write = Write { record: RecordId::value(key.clone()), command: Command::Merge(remote) };
    node.database().write(vec![write]).await.unwrap()[0].unwrap();
    let listed = client.view(move |view| view.conflicts(&Prefix::Under(key), None, 10));
    listed.await.unwrap().items.len()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_write_is_in_conflict_with_what_its_session_has_seen() {
    let dir = tempfile::tempdir().unwrap();
    let data_dir = dir.path().to_owned();
    let settings = Settings { data_dir, port: 0, peer_port: Some(0), ..Settings::default() };
    let running = Running::start(settings, Arc::new(SystemClock)).unwrap();
    let node = &running.node;
    tokio::time::timeout(Duration::from_mins(1), node.wait_until_synced()).await.unwrap();
    put(&context(node), &Key::client("source").unwrap(), "1").await;
    for how in [Overwrite::Put, Overwrite::Copy, Overwrite::Rollback] {
        assert_eq!(conflicts(node, how, false).await, 1, "{how:?} without a session");
        assert_eq!(conflicts(node, how, true).await, 0, "{how:?} with a session");
    }
    running.stop().await.unwrap();
}
