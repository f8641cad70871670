//! Reads server-sent events as the standard describes it.

use reqwest::RequestBuilder;
use serde_json::Value;

use crate::wait::DEADLINE;

pub(crate) struct Events {
    response: reqwest::Response,
    received: Vec<u8>,
}

#[derive(Debug, Default)]
pub(crate) struct Event {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) data: String,
}

impl Event {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.data).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// The name, and the key if there is one.
    pub(crate) fn summary(&self) -> String {
        let json = self.json();
        json["key"].as_str().map_or_else(|| self.name.clone(), |key| format!("{} {key}", self.name))
    }
}

impl Events {
    pub(crate) async fn open(request: RequestBuilder) -> Self {
        let response = request.header("accept", "text/event-stream").send().await.unwrap();
        assert_eq!(response.status(), 200);
        Self { response, received: Vec::new() }
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name).map(|value| value.to_str().unwrap())
    }

    /// The next event with a name; `None` at the end of the stream.
    pub(crate) async fn next(&mut self) -> Option<Event> {
        loop {
            let Some(end) = self.received.windows(2).position(|pair| pair == b"\n\n") else {
                let chunk = tokio::time::timeout(DEADLINE, self.response.chunk()).await.unwrap();
                self.received.extend_from_slice(&chunk.unwrap()?);
                continue;
            };
            let block = String::from_utf8(self.received.drain(..end + 2).collect()).unwrap();
            assert!(!block.contains('\r'), "it would end a line: {block:?}");
            let field = |name: &str| {
                let values: Vec<_> =
                    block.lines().filter_map(|line| line.strip_prefix(name)).collect();
                values.join("\n")
            };
            let event = Event { name: field("event: "), id: field("id: "), data: field("data: ") };
            if !event.name.is_empty() {
                return Some(event);
            }
        }
    }

    pub(crate) async fn summary(&mut self) -> String {
        self.next().await.expect("an event").summary()
    }
}
