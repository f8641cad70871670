//! Bodies of responses: JSON, and lists that are written item by item up to `limits.answer_size`.

use axum::body::Body;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use kvs_client::JSON_CONTENT_TYPE;
use serde::Serialize;

use crate::http::{HandlerResult, Problem};
use crate::operations::Error;
use crate::operations::room::Room;

/// Room for all headers of most responses. With less, the map would grow and hash them again.
const HEADERS: usize = 12;

/// 200 with a JSON body.
pub(crate) fn json(body: &impl Serialize) -> HandlerResult {
    json_with_status(StatusCode::OK, body)
}

/// 200 with a JSON body that may be large. `read` may be called [several times](Room::fill).
pub(crate) async fn json_within<T: Serialize, E: Into<Problem>, F>(
    room: Room,
    mut read: impl FnMut(Room) -> F,
) -> HandlerResult
where
    F: Future<Output = Result<T, E>>,
{
    let body = room.fill(|room| {
        let reading = read(room.clone());
        async move {
            let text = serialize(&reading.await.map_err(Into::into)?);
            room.cover(text.len());
            Ok::<_, Problem>(text)
        }
    });
    let body = body.await?;
    Ok(with_type(JSON_CONTENT_TYPE, room.hold(body)))
}

/// A JSON body with another status.
pub(crate) fn json_with_status(status: StatusCode, body: &impl Serialize) -> HandlerResult {
    let text = serde_json::to_vec(body).map_err(|error| Error::Internal(error.to_string()))?;
    let mut response = with_type(JSON_CONTENT_TYPE, text);
    *response.status_mut() = status;
    Ok(response)
}

/// 200 with a body of this media type.
pub(crate) fn with_type(content_type: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = with_body(body.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// 200 with a body, and without headers so far.
pub(crate) fn with_body(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.headers_mut() = HeaderMap::with_capacity(HEADERS);
    response
}

/// 204.
pub(crate) fn no_content() -> Response<Body> {
    let mut response = with_body(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

/// Bytes kept free for the end of a list: a cursor holds up to two keys of 1 KiB in base64, and in base64 again if it is
/// encrypted.
pub(crate) const LIST_END: usize = 8 << 10;

/// The initial capacity of a list.
const SHORT_LIST: usize = 2 << 10;

/// Writes the JSON of a list.
#[derive(Debug)]
pub(crate) struct ListBody {
    text: Vec<u8>,
    count: usize,
    /// The most bytes that the text may have before its end.
    limit: usize,
}

impl ListBody {
    pub(crate) fn new(answer_size: usize) -> Self {
        let limit = answer_size.saturating_sub(LIST_END);
        let mut text = Vec::with_capacity(SHORT_LIST);
        text.extend_from_slice(br#"{"items":["#);
        Self { text, count: 0, limit }
    }

    /// Adds an item if it fits. The first one always does: otherwise clients could not get past it.
    pub(crate) fn add(&mut self, item: &[u8]) -> bool {
        let fits = self.count == 0 || self.text.len() + 1 + item.len() <= self.limit;
        if fits {
            self.push(item);
        }
        fits
    }

    pub(crate) const fn size(&self) -> usize {
        self.text.len()
    }

    /// Adds an item as JSON if it fits.
    pub(crate) fn add_json(&mut self, item: &impl Serialize) -> bool {
        self.add(&serialize(item))
    }

    fn push(&mut self, item: &[u8]) {
        if self.count > 0 {
            self.text.push(b',');
        }
        self.text.extend_from_slice(item);
        self.count += 1;
    }

    /// Ends the list with the cursor of the next page.
    pub(crate) fn finish(self, next: Option<&str>) -> Vec<u8> {
        let mut text = self.text;
        text.extend_from_slice(br#"],"next":"#);
        push_cursor(&mut text, next);
        text.push(b'}');
        text
    }

    /// Ends a list that clients can poll: `cursor` is where to continue once there is more.
    pub(crate) fn finish_at(self, next: Option<&str>, cursor: &str) -> Vec<u8> {
        let mut text = self.finish(next);
        text.pop();
        text.extend_from_slice(br#","cursor":"#);
        push_cursor(&mut text, Some(cursor));
        text.push(b'}');
        text
    }
}

pub(crate) fn serialize(item: &impl Serialize) -> Vec<u8> {
    // Items are plain structs, whose serialization cannot fail.
    serde_json::to_vec(item).unwrap_or_default()
}

/// Writes a cursor as a JSON string; its base64 needs no escapes.
fn push_cursor(text: &mut Vec<u8>, cursor: Option<&str>) {
    match cursor {
        None => text.extend_from_slice(b"null"),
        Some(cursor) => text.extend_from_slice(format!("\"{cursor}\"").as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_ends_with_the_cursor_of_the_next_page() {
        let mut list = ListBody::new(1 << 20);
        assert!(list.add(b"1") && list.add(b"2"));
        let text = list.finish(None);
        assert_eq!(String::from_utf8(text).unwrap(), r#"{"items":[1,2],"next":null}"#);

        let text = ListBody::new(0).finish_at(Some("bA"), "bB");
        let expected = r#"{"items":[],"next":"bA","cursor":"bB"}"#;
        assert_eq!(String::from_utf8(text).unwrap(), expected);
    }

    #[test]
    fn a_list_is_filled_up_to_its_limit_and_has_at_least_one_item() {
        let full = br#"{"items":[1,2"#.len();
        let mut list = ListBody::new(LIST_END + full);
        assert!(list.add(b"1") && list.add(b"2") && !list.add(b"3"));
        let mut list = ListBody::new(LIST_END + full - 1);
        assert!(list.add(b"1") && !list.add(b"2"));
        assert!(ListBody::new(0).add(b"12345"));
    }
}
