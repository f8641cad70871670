//! `Prefer: handling=strict` (RFC 7240, 4.4): a partial success becomes an error, for clients that look only at the status,
//! such as `curl --fail`.

use axum::body::Body;
use http::{HeaderMap, Response, StatusCode};
use percent_encoding::percent_decode_str;

use super::session::preference;
use crate::http::HandlerResult;
use crate::http::handler::acks::{ACKS, SITES};
use crate::http::routes::keys::export::{LEFT_OUT, REASONS};
use crate::operations::Error;

pub(crate) fn is_preferred(headers: &HeaderMap) -> bool {
    preference(headers, "handling").is_some_and(|value| value.eq_ignore_ascii_case("strict"))
}

/// Refuses responses whose headers report that something is missing.
pub(crate) fn check(response: Response<Body>) -> HandlerResult {
    let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
    if let Some(count) = header(ACKS).filter(|_| response.status() == StatusCode::ACCEPTED) {
        return Err(Error::Incomplete(match header(SITES) {
            Some(sites) => format!(
                "the write stands, but only {count} of the nodes at {sites} of the sites had it in time"
            ),
            None => {
                format!("the write stands, but is on fewer nodes than `acks` asks for: {count}")
            }
        }).into());
    }
    if let Some(count) = header(LEFT_OUT).filter(|count| *count != "0") {
        let reasons = percent_decode_str(header(REASONS).unwrap_or_default()).decode_utf8_lossy();
        return Err(Error::Incomplete(format!(
            "this format cannot hold {count} of the keys: {reasons}"
        ))
        .into());
    }
    Ok(response)
}
