//! What a stream reports about its node, between the changes: that it still runs, and whether it is cut off.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use http::HeaderName;
use kvs_client::HEARTBEAT_HEADER;
use tokio::sync::watch;
use tokio::time::timeout;

use super::chunk::Chunk;
use crate::http::{Call, Problem};

pub(crate) const HEARTBEAT: HeaderName = HeaderName::from_static(HEARTBEAT_HEADER);

/// Reads the seconds between heartbeats that the client asks for. Without that, the feed's own heartbeat has to do.
pub(crate) fn requested_heartbeat(call: &Call) -> Result<Option<u32>, Problem> {
    let Some(text) = call.header(HEARTBEAT_HEADER)? else { return Ok(None) };
    let reason = "must be a whole number of seconds from 1 to 9999".to_owned();
    parse_seconds(text).map(Some).ok_or(Problem::Header { name: HEARTBEAT_HEADER, reason })
}

pub(super) fn parse_seconds(text: &str) -> Option<u32> {
    text.parse().ok().filter(|_| text.len() <= 4 && !text.starts_with(['0', '+']))
}

/// Inserts a comment whenever no chunk has come for so many seconds, also while a read takes long.
pub(super) fn with_heartbeats(
    chunks: impl Stream<Item = io::Result<Vec<Bytes>>> + Send + 'static,
    seconds: Option<u32>,
) -> impl Stream<Item = io::Result<Vec<Bytes>>> + Send + 'static {
    stream::unfold(Box::pin(chunks), move |mut chunks| async move {
        let chunk = match seconds {
            Some(seconds) => timeout(Duration::from_secs(seconds.into()), chunks.next()).await,
            None => Ok(chunks.next().await),
        };
        let chunk = chunk.unwrap_or_else(|_elapsed| Some(Ok(vec![Bytes::from_static(b":\n\n")])));
        Some((chunk?, chunks))
    })
}

/// Reports when the node loses contact with all other members, and when it has it again.
pub(super) struct Contact {
    cut_off: watch::Receiver<Option<Duration>>,
    /// As the client knows it.
    is_cut_off: bool,
}

impl Contact {
    pub(super) const fn new(cut_off: watch::Receiver<Option<Duration>>) -> Self {
        Self { cut_off, is_cut_off: false }
    }

    /// Waits until there may be something to report.
    pub(super) async fn changed(&mut self) {
        if self.cut_off.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    pub(super) fn report(&mut self, chunk: &mut Chunk) {
        let cut_off = *self.cut_off.borrow_and_update();
        let was_cut_off = std::mem::replace(&mut self.is_cut_off, cut_off.is_some());
        match cut_off {
            Some(time) if !was_cut_off => {
                let seconds = time.as_secs().to_string();
                chunk.text(&["event: cut-off\ndata: {\"seconds\":", &seconds, "}\n\n"]);
            }
            None if was_cut_off => chunk.text(&["event: in-contact\ndata: {}\n\n"]),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loss_of_contact_and_its_return_are_each_reported_once() {
        let (sender, receiver) = watch::channel(None);
        let mut contact = Contact::new(receiver);
        let texts = [None, Some(6), Some(7), None, None].map(|seconds| {
            sender.send_replace(seconds.map(Duration::from_secs));
            let mut chunk = Chunk::default();
            contact.report(&mut chunk);
            String::from_utf8(chunk.into_parts().concat()).unwrap()
        });
        let expected = [
            "",
            "event: cut-off\ndata: {\"seconds\":6}\n\n",
            "",
            "event: in-contact\ndata: {}\n\n",
            "",
        ];
        assert_eq!(texts, expected);
    }

    #[test]
    fn the_seconds_between_heartbeats_match_their_pattern() {
        assert_eq!(["1", "9999"].map(parse_seconds), [Some(1), Some(9_999)]);
        for text in ["", "0", "01", "+1", "-1", "10000", "1.5", "1s", "x"] {
            assert_eq!(parse_seconds(text), None, "{text}");
        }
    }

    #[tokio::test]
    async fn a_stream_without_chunks_has_heartbeats() {
        let mut chunks = Box::pin(with_heartbeats(stream::pending(), Some(1)));
        assert_eq!(chunks.next().await.unwrap().unwrap().concat(), b":\n\n");
    }
}
