//! The web console: the files that `scripts/console` builds from `node/console/`. They are part of this program, so it works
//! offline.

use std::io::{self, Write as _};
use std::sync::LazyLock;

use axum::body::Body;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{
    ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, ETAG, IF_NONE_MATCH, LOCATION,
    REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};

use crate::http::handler::response::{json, with_type};
use crate::http::openapi::describe::{Description, response_with, text};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::Error;

/// Nothing is loaded from elsewhere, and nothing within a stored value can run. Images are shown from memory. The editor
/// copies elements with style attributes, which browsers take for inline ones.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    style-src-attr 'unsafe-inline'; img-src 'self' blob:; connect-src 'self'; base-uri 'none'; \
    form-action 'none'; frame-ancestors 'none'";

const PAGE: &str = "index.html";
/// The only file that is not built in. It identifies the store.
const STORE: &str = "store.json";

/// Each file with its name and type.
static FILES: [(&str, &str, &[u8]); 7] = [
    (PAGE, "text/html; charset=utf-8", include_bytes!("../../../../../console/dist/index.html")),
    ("console.js", SCRIPT, include_bytes!("../../../../../console/dist/console.js")),
    ("editor.js", SCRIPT, include_bytes!("../../../../../console/dist/editor.js")),
    ("views.js", SCRIPT, include_bytes!("../../../../../console/dist/views.js")),
    ("yaml.js", SCRIPT, include_bytes!("../../../../../console/dist/yaml.js")),
    (
        "style.css",
        "text/css; charset=utf-8",
        include_bytes!("../../../../../console/dist/style.css"),
    ),
    ("icon.svg", "image/svg+xml", include_bytes!("../../../../../console/dist/icon.svg")),
];
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The files with gzip, each with its entity tag.
static COMPRESSED: LazyLock<io::Result<Vec<(Bytes, HeaderValue)>>> =
    LazyLock::new(|| FILES.iter().map(|(_, _, bytes)| compress(bytes)).collect());

fn compress(bytes: &[u8]) -> io::Result<(Bytes, HeaderValue)> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::best());
    gzip.write_all(bytes)?;
    let tag = format!("\"{}\"", blake3::hash(bytes).to_hex());
    Ok((gzip.finish()?.into(), HeaderValue::try_from(tag).map_err(io::Error::other)?))
}

/// `GET /` and `GET /console`: send browsers to the console. The address is relative, since a proxy may serve the node
/// under a path.
pub(crate) async fn root(call: Call) -> HandlerResult {
    check_enabled(&call)?;
    let mut response = Response::new(Body::from("The console is at console/\n"));
    *response.status_mut() = StatusCode::FOUND;
    response.headers_mut().insert(LOCATION, HeaderValue::from_static("console/"));
    Ok(response)
}

pub(crate) fn describe_root(operation: Description) -> Description {
    operation
        .summary("Redirects to the web console")
        .answers_with(302, response_with("The console is at `console/`.", &[]))
}

/// `GET /console/`.
pub(crate) async fn page(call: Call) -> HandlerResult {
    serve(&call, PAGE)
}

pub(crate) fn describe_page(operation: Description) -> Description {
    operation
        .summary("Returns the page of the web console")
        .answers_with(200, response_with("The page.", &[("text/html", text().into())]))
}

/// `GET /console/{file}`.
pub(crate) async fn file(call: Call, name: String) -> HandlerResult {
    if name == STORE { store(&call) } else { serve(&call, &name) }
}

pub(crate) fn describe_file(operation: Description) -> Description {
    operation
        .summary("Returns a file of the web console")
        .answers_with(200, response_with("The file.", &[("*/*", text().into())]))
        .refuses(&[404])
}

/// Returns a fingerprint that all nodes of a cluster share. It is a short hash, since the files of the console are public and
/// the ids are not. The command line reads the name here too, so a named store answers without a console.
fn store(call: &Call) -> HandlerResult {
    let name = call.database().settings().store_name.clone();
    if name.is_none() {
        check_enabled(call)?;
    }
    let standalone = call.database().identity().node.uuid();
    let id = call.node.cluster().map_or(standalone, |cluster| cluster.id);
    let hash = blake3::hash(id.as_bytes()).to_hex();
    let fingerprint = &hash.as_str()[..8];
    json(&serde_json::json!({ "fingerprint": fingerprint, "store_name": name }))
}

fn check_enabled(call: &Call) -> Result<(), Problem> {
    if call.database().settings().console_enabled { Ok(()) } else { Err(Problem::NoRoute) }
}

fn serve(call: &Call, name: &str) -> HandlerResult {
    check_enabled(call)?;
    let at = FILES.iter().position(|(known, _, _)| *known == name).ok_or(Problem::NoRoute)?;
    let compressed = COMPRESSED.as_ref().map_err(|error| Error::Internal(error.to_string()))?;
    let (_, content_type, bytes) = FILES[at];
    let (gzip, tag) = &compressed[at];
    let is_known = call.headers.get_all(IF_NONE_MATCH).iter().any(|known| known == tag);
    let mut response = if is_known {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        response
    } else if accepts_gzip(&call.headers) {
        let mut response = with_type(content_type, gzip.clone());
        response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        response
    } else {
        with_type(content_type, Bytes::from_static(bytes))
    };
    let headers = response.headers_mut();
    headers.insert(ETAG, tag.clone());
    let fixed: [(HeaderName, &'static str); 4] = [
        (VARY, "accept-encoding"),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
    ];
    headers.extend(fixed.map(|(name, value)| (name, HeaderValue::from_static(value))));
    Ok(response)
}

/// As browsers send it: `gzip, deflate, br`. A quality of 0 refuses it.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values =
        headers.get_all(ACCEPT_ENCODING).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|text| text.split(',')).any(|coding| {
        let (name, quality) = coding.split_once(';').unwrap_or((coding, ""));
        let refused = quality.trim().strip_prefix("q=").is_some_and(|q| q.parse() == Ok(0.0_f32));
        name.trim().eq_ignore_ascii_case("gzip") && !refused
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_is_sent_to_those_who_accept_it() {
        let accepts = |text: &'static str| {
            let headers = [(ACCEPT_ENCODING, HeaderValue::from_static(text))].into_iter().collect();
            accepts_gzip(&headers)
        };
        for text in ["gzip", "br, GZIP;q=0.5", "deflate,gzip ; q=1"] {
            assert!(accepts(text), "{text}");
        }
        for text in ["", "br", "gzip;q=0", "gzip; q=0.0", "xgzip"] {
            assert!(!accepts(text), "{text}");
        }
    }

    /// Browsers take the page's files from beside it, also below a path of a proxy.
    #[test]
    fn the_page_names_its_files_relative_to_itself() {
        let page = String::from_utf8_lossy(FILES[0].2);
        let names: Vec<_> = page.split('"').filter_map(|text| text.strip_prefix("./")).collect();
        assert!(names.len() >= 3 && !page.contains("=\"/"), "{page}");
        for name in names {
            assert!(FILES.iter().any(|(known, _, _)| *known == name), "{name}");
        }
    }
}
