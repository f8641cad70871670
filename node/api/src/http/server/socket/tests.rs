use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::sync::Semaphore;

use super::*;

/// Longer than any test.
const NEVER: Duration = Duration::from_hours(1);

fn lingering() -> Lingering {
    Lingering { time: NEVER, pause: NEVER, size: u64::MAX, permits: Arc::new(Semaphore::new(1)) }
}

/// The server's side of a connection whose request was answered early, and the client's.
fn refused(lingering: &Lingering) -> (Socket<DuplexStream>, DuplexStream) {
    let (server, client) = duplex(64);
    let unread = Arc::<UnreadBytes>::default();
    unread.refuse();
    (Socket::new(server, unread, lingering.clone()), client)
}

#[tokio::test]
async fn what_a_client_still_sends_is_read_until_it_closes_its_side() {
    let (mut server, mut client) = refused(&lingering());
    let sending = async move {
        // More than the connection holds: it is sent only if it is read.
        client.write_all(&vec![0; 1 << 20]).await.unwrap();
        drop(client);
    };
    let (closed, ()) = tokio::join!(server.shutdown(), sending);
    closed.unwrap();
}

#[tokio::test]
async fn a_client_that_sends_too_much_or_nothing_or_for_too_long_is_disconnected() {
    let short = Duration::from_millis(1);
    for bound in [
        Lingering { size: 10, ..lingering() },
        Lingering { pause: short, ..lingering() },
        Lingering { time: short, ..lingering() },
    ] {
        let (mut server, mut client) = refused(&bound);
        client.write_all(&[0; 32]).await.unwrap();
        server.shutdown().await.unwrap();
        assert!(client.write_all(&[0; 128]).await.is_err(), "{bound:?}");
        assert_eq!(bound.permits.available_permits(), 1, "{bound:?}");
    }
}

#[tokio::test]
async fn no_more_connections_linger_than_there_are_permits() {
    let lingering = lingering();
    let (mut first, _sending) = refused(&lingering);
    assert!(futures_util::poll!(std::pin::pin!(first.shutdown())).is_pending());
    let (mut second, _sending_too) = refused(&lingering);
    second.shutdown().await.unwrap();
    drop(first);
    let (mut third, _sending_as_well) = refused(&lingering);
    assert!(futures_util::poll!(std::pin::pin!(third.shutdown())).is_pending());
}

#[tokio::test]
async fn a_connection_that_has_read_everything_closes_at_once() {
    let (server, mut client) = duplex(64);
    let unread = Arc::<UnreadBytes>::default();
    let mut server = Socket::new(server, unread.clone(), lingering());
    client.write_all(b"request").await.unwrap();
    server.read_exact(&mut [0; 7]).await.unwrap();
    unread.clear();
    server.shutdown().await.unwrap();
}

#[tokio::test]
async fn the_parts_of_small_and_large_writes_arrive_in_order() {
    for size in [0, 1, SMALL_WRITE - 4, SMALL_WRITE - 3, 3 * SMALL_WRITE] {
        let (mut server, mut client) = refused(&lingering());
        let body: Vec<u8> = (0..=u8::MAX).cycle().take(size).collect();
        let expected = [b"head", &body[..]].concat();
        // The connection holds 64 bytes, so most writes are partial.
        let mut parts = bytes::Buf::chain(&b"head"[..], &body[..]);
        let mut received = vec![0; expected.len()];
        let both = tokio::join!(server.write_all_buf(&mut parts), client.read_exact(&mut received));
        both.0.and(both.1).unwrap();
        assert_eq!(received, expected, "{size}");
    }
}
