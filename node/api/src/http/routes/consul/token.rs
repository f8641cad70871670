//! The ways in which clients of Consul send their token.

use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Uri};
use percent_encoding::percent_decode_str;

const HEADER: HeaderName = HeaderName::from_static("x-consul-token");
const PARAMETER: &str = "token=";

/// Moves the token into the header `Authorization`, so that later stages cannot repeat it with the URI. As in Consul,
/// `?token=` takes precedence over `X-Consul-Token`, and that over `Authorization`. Empty ones are ignored.
pub(super) fn move_to_authorization(request: &mut Parts) {
    let in_header = request.headers.remove(HEADER).filter(|token| !token.is_empty());
    let in_header = in_header.map(|token| token.as_bytes().to_vec());
    if let Some(token) = take_from_query(&mut request.uri).or(in_header) {
        let bearer = HeaderValue::from_bytes(&[&b"Bearer "[..], &token[..]].concat());
        // A token with control characters is malformed, and must not count as none.
        let bearer = bearer.unwrap_or_else(|_invalid| HeaderValue::from_static("Bearer"));
        request.headers.insert(AUTHORIZATION, bearer);
    }
}

/// Removes all tokens from the query, and returns the first one.
fn take_from_query(uri: &mut Uri) -> Option<Vec<u8>> {
    let query = uri.query().filter(|query| query.contains(PARAMETER))?;
    let (tokens, others): (Vec<&str>, Vec<&str>) =
        query.split('&').partition(|part| part.starts_with(PARAMETER));
    let first = tokens.iter().map(|part| &part[PARAMETER.len()..]).find(|token| !token.is_empty());
    let token = first.map(|token| percent_decode_str(token).collect());
    let mut parts = uri.clone().into_parts();
    // Both are made of the parts of a valid URI, so neither fails.
    parts.path_and_query = Some(format!("{}?{}", uri.path(), others.join("&")).parse().ok()?);
    *uri = Uri::from_parts(parts).ok()?;
    token
}

#[cfg(test)]
mod tests {
    use http::Request;
    use proptest::prelude::*;

    use super::*;

    /// Returns the URI and the header `Authorization` afterwards.
    fn moved(uri: &str, in_header: &str) -> (String, HeaderValue) {
        let request = Request::get(uri).header(AUTHORIZATION, "Bearer c").header(HEADER, in_header);
        let (mut parts, ()) = request.body(()).unwrap().into_parts();
        move_to_authorization(&mut parts);
        (parts.uri.to_string(), parts.headers[AUTHORIZATION].clone())
    }

    #[test]
    fn the_query_takes_precedence_and_keeps_no_token() {
        for (uri, in_header, rest, authorization) in [
            ("/k?recurse&token=a&wait=2s", "b", "/k?recurse&wait=2s", "Bearer a"),
            ("http://h/k?token=&token=a%2Eb&token=x&raw", "", "http://h/k?raw", "Bearer a.b"),
            ("/k?token=&raw", "b", "/k?raw", "Bearer b"),
            ("/k?my-token=a", "", "/k?my-token=a", "Bearer c"),
            ("/k?token=a%0Ab&raw", "b", "/k?raw", "Bearer"),
        ] {
            let found = moved(uri, in_header);
            assert_eq!(found, (rest.to_owned(), HeaderValue::from_static(authorization)), "{uri}");
        }
    }

    proptest! {
        #[test]
        fn no_query_keeps_a_token(before in "[a-z=&%?]{0,12}", after in "[a-z=&%?]{0,12}") {
            let (uri, _) = moved(&format!("/k?{before}&token=SECRET{after}"), "");
            prop_assert!(!uri.contains("SECRET"));
        }
    }
}
