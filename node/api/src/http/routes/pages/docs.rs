//! `/docs`: Swagger UI for this API. All files are part of this program, so it works offline.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use http::HeaderValue;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, X_CONTENT_TYPE_OPTIONS};
use utoipa_swagger_ui::Config;

use crate::http::handler::response::with_type;
use crate::http::openapi::describe::{Description, response_with, text};
use crate::http::{Call, HandlerResult};
use crate::operations::Error;

/// Links are relative, since a proxy may serve the API under a path.
const PAGE: &str = r#"<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>KVS API</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="docs/swagger-ui.css">
</head>
<body>
<div id="page"></div>
<script src="docs/swagger-ui-bundle.js"></script>
<script src="docs/start.js"></script>
</body>
</html>
"#;

const START_SCRIPT: &str = r##"const here = new URL(".", location.href);
fetch(new URL("openapi.json", here)).then(answer => answer.json()).then(spec => SwaggerUIBundle({
  spec: {...spec, servers: [{url: here.href}]},
  dom_id: "#page",
  deepLinking: true,
  validatorUrl: null,
}));
"##;

/// Swagger UI needs inline styles and `data:` images.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; \
    img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'";

/// `GET /docs`.
pub(crate) async fn page(call: Call) -> HandlerResult {
    file(&call, "text/html; charset=utf-8", Bytes::from_static(PAGE.as_bytes()))
}

pub(crate) fn describe_page(operation: Description) -> Description {
    operation
        .summary("Returns the page with the API documentation")
        .answers_with(200, response_with("The page.", &[("text/html", text().into())]))
}

/// `GET /docs/start.js`: starts Swagger UI.
pub(crate) async fn start(call: Call) -> HandlerResult {
    let text = Bytes::from_static(START_SCRIPT.as_bytes());
    file(&call, "text/javascript; charset=utf-8", text)
}

pub(crate) fn describe_script(operation: Description) -> Description {
    operation
        .summary("Returns a script of the documentation page")
        .answers_with(200, response_with("The script.", &[("text/javascript", text().into())]))
}

/// `GET /docs/swagger-ui-bundle.js`.
pub(crate) async fn viewer(call: Call) -> HandlerResult {
    static FILE: LazyLock<Option<Bytes>> = LazyLock::new(|| vendored("swagger-ui-bundle.js"));
    file(&call, "text/javascript; charset=utf-8", existing(FILE.as_ref())?)
}

/// `GET /docs/swagger-ui.css`.
pub(crate) async fn style(call: Call) -> HandlerResult {
    static FILE: LazyLock<Option<Bytes>> = LazyLock::new(|| vendored("swagger-ui.css"));
    file(&call, "text/css; charset=utf-8", existing(FILE.as_ref())?)
}

pub(crate) fn describe_style(operation: Description) -> Description {
    operation
        .summary("Returns the style sheet of the documentation page")
        .answers_with(200, response_with("The style sheet.", &[("text/css", text().into())]))
}

fn vendored(name: &str) -> Option<Bytes> {
    let file = utoipa_swagger_ui::serve(name, Arc::new(Config::from("/openapi.json"))).ok()??;
    Some(file.bytes.into_owned().into())
}

fn existing(file: Option<&Bytes>) -> Result<Bytes, Error> {
    file.cloned().ok_or_else(|| Error::Internal("a file of Swagger UI is missing".to_owned()))
}

fn file(call: &Call, content_type: &'static str, text: Bytes) -> HandlerResult {
    call.query.finish()?;
    let mut response = with_type(content_type, text);
    let headers = response.headers_mut();
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    Ok(response)
}
