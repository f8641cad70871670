//! The OpenAPI document, generated from the route table and the types of bodies.

pub(crate) mod describe;

use std::sync::LazyLock;

use bytes::Bytes;
use http::Method;
use kvs_client as api;
use utoipa::openapi::path::{
    HttpMethod, Operation, OperationBuilder, ParameterBuilder, ParameterIn, PathItem, Paths,
};
use utoipa::openapi::schema::ComponentsBuilder;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{
    Components, InfoBuilder, LicenseBuilder, OpenApi, OpenApiBuilder, RefOr, Required,
    Response as Described,
};

use self::describe::{
    Description, JSON, Schemas, add_schema, anything, response_with, text, text_like,
};
use super::handler::response::with_type;
use super::request::session;
use super::routes::consul;
use super::{Access, BodyRule, Call, Endpoint, HandlerResult, ROUTES, Route};

const ABOUT: &str = "A key-value store for JSON under path-like keys. Keys are paths of 1 to 64 \
    segments and at most 1024 bytes, `home/room/socks`. This description shows keys of one segment, \
    since its templates know no others; the routes take as many as a key has, separated by slashes. \
    Each segment is percent-encoded on its own. Times are Unix milliseconds, durations texts such \
    as `90s`, cursors opaque texts. Every error is a problem document (RFC 9457), \
    except below `/v1/`, where clients of Consul expect texts. While a node reaches no other member, \
    its responses have the header `Kvs-Cut-Off` with the seconds since its last contact.";

const KEY: &str = "The key: here one segment, percent-encoded; segments of longer keys are \
    separated by slashes.";

const ANY_KEY: &str =
    "Any text, percent-encoded. As in Consul, deleting a key that cannot exist succeeds.";

/// The name of the security scheme.
const TOKEN: &str = "token";

const PREFIX: &str = "What to look below: a key, written or not. Left out with its slash, it is \
    the root.";

/// A valid segment of a key: not `.` or `..`, not beginning with `_`, without slashes and control characters.
const SEGMENT: &str = "^([^_./\\u0000-\\u001f\\u007f-\\u009f][^/\\u0000-\\u001f\\u007f-\\u009f]*\
    |\\.[^./\\u0000-\\u001f\\u007f-\\u009f][^/\\u0000-\\u001f\\u007f-\\u009f]*\
    |\\.\\.[^/\\u0000-\\u001f\\u007f-\\u009f]+)$";

/// The OpenAPI document of this build.
pub fn document() -> OpenApi {
    let license = LicenseBuilder::new().name("Apache-2.0 OR MIT").build();
    let info = InfoBuilder::new()
        .title("KVS")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(ABOUT))
        .license(Some(license));
    let mut schemas = Schemas::new();
    let paths = paths(&mut schemas);
    OpenApiBuilder::new().info(info).paths(paths).components(Some(components(schemas))).build()
}

/// `GET /openapi.json`.
pub(crate) async fn serve(call: Call) -> HandlerResult {
    static TEXT: LazyLock<Bytes> = LazyLock::new(|| {
        // Plain structs, whose serialization cannot fail.
        document().to_json().unwrap_or_default().into()
    });
    call.query.finish()?;
    Ok(with_type(JSON, TEXT.clone()))
}

pub(crate) fn describe_document(operation: Description) -> Description {
    operation
        .summary("Returns this OpenAPI document")
        .answers_with(200, response_with("The OpenAPI document.", &[(JSON, anything())]))
}

fn paths(schemas: &mut Schemas) -> Paths {
    let mut paths = Paths::new();
    for route in ROUTES {
        let operation = operation(route, route.operation.to_owned(), schemas);
        add(&mut paths, route.path, method(&route.method), operation.clone());
        match route.endpoint {
            Endpoint::Prefix(_) if !route.refuses_root => {
                let id = format!("{}_of_root", route.operation);
                let of_root = without_prefix(self::operation(route, id, schemas));
                let path = route.path.replace("/{prefix}", "");
                add(&mut paths, &path, method(&route.method), of_root);
            }
            Endpoint::Key(_) if route.method == Method::GET && route.path == "/kv/{key}" => {
                add(&mut paths, route.path, HttpMethod::Head, head(operation));
            }
            _ => {}
        }
    }
    paths
}

fn add(paths: &mut Paths, path: &str, method: HttpMethod, operation: Operation) {
    let item = paths.paths.entry(path.to_owned()).or_default();
    item.merge_operations(PathItem::new(method, operation));
}

fn operation(route: &Route, id: String, schemas: &mut Schemas) -> Operation {
    let tag = match route.path {
        path if path.starts_with("/kv/") => "keys",
        path if path.starts_with(consul::ROOT) => "consul",
        path if path.starts_with("/api/backup") => "node",
        path if path.starts_with("/api/") => "accounts",
        _ => "node",
    };
    let base = OperationBuilder::new().operation_id(Some(id)).tag(tag);
    let with_path = match route.endpoint {
        Endpoint::Plain(_) => base,
        Endpoint::ConsulKey(_) if route.method == Method::DELETE => {
            base.parameter(in_path("key", ANY_KEY).schema(Some(text())))
        }
        Endpoint::Key(_) | Endpoint::ConsulKey(_) => base.parameter(in_path("key", KEY)),
        Endpoint::Prefix(_) => base.parameter(in_path("prefix", PREFIX)),
        Endpoint::Name(_) | Endpoint::TwoNames(_) => names(route.path)
            .fold(base, |operation, name| operation.parameter(in_path(name, "Which one."))),
    };
    let mut described =
        Description { operation: with_path, schemas: Vec::new() }.refuses(statuses(route));
    if route.body != BodyRule::Ignored {
        described = described.refuses(&[408, 413, 415]);
    }
    described = (route.describe)(described);
    if session::has_session(route) {
        described = session::describe(described);
    }
    schemas.extend(described.schemas);
    let operation = described.operation;
    let mut operation = match route.access {
        Access::Public => operation.build(),
        // The token is optional, since settings can permit anonymous callers.
        _ => operation.security(needs_token()).security(SecurityRequirement::default()).build(),
    };
    if session::has_session(route) {
        for (status, response) in &mut operation.responses.responses {
            if let RefOr::T(response) = response
                && status.starts_with('2')
            {
                response.headers.insert("Kvs-Session".to_owned(), session::describe_header());
            }
        }
    }
    if route.path.starts_with(consul::ROOT) {
        consul::describe::text_errors(&mut operation);
    }
    operation
}

fn needs_token() -> SecurityRequirement {
    let no_scopes: [&str; 0] = [];
    SecurityRequirement::new(TOKEN, no_scopes)
}

/// The statuses of problems that are found before the handler is called.
fn statuses(route: &Route) -> &'static [u16] {
    match route.access {
        Access::Public => &[400, 431, 500],
        Access::PublicInPart => &[400, 401, 429, 431, 500],
        Access::Keys(_) if route.changes() => &[400, 401, 403, 429, 431, 500, 503, 507],
        Access::Accounts(_) if route.changes() => &[400, 401, 403, 404, 429, 431, 500, 503, 507],
        Access::Authenticated | Access::Accounts(_) => &[400, 401, 403, 404, 429, 431, 500, 503],
        Access::PublicIf(_) | Access::Keys(_) | Access::Reading(_) | Access::Admin(_) => {
            &[400, 401, 403, 429, 431, 500, 503]
        }
        Access::EachItem => &[400, 401, 403, 429, 431, 500, 503, 507],
    }
}

/// The parameters in a path.
fn names(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'))
}

fn in_path(name: &str, description: &str) -> ParameterBuilder {
    ParameterBuilder::new()
        .name(name)
        .parameter_in(ParameterIn::Path)
        .required(Required::True)
        .schema(Some(text_like(SEGMENT)))
        .description(Some(description))
}

fn without_prefix(mut operation: Operation) -> Operation {
    if let Some(parameters) = &mut operation.parameters {
        parameters.retain(|parameter| match parameter {
            RefOr::T(parameter) => parameter.parameter_in != ParameterIn::Path,
            RefOr::Ref(_) => true,
        });
    }
    operation
}

/// The `HEAD` operation for a `GET` operation.
fn head(mut operation: Operation) -> Operation {
    operation.operation_id = Some("head_value".to_owned());
    operation.summary = Some("Returns the headers of a read, without the body".to_owned());
    for response in operation.responses.responses.values_mut() {
        if let RefOr::T(Described { content, .. }) = response {
            content.clear();
        }
    }
    operation
}

fn method(method: &Method) -> HttpMethod {
    match *method {
        Method::POST => HttpMethod::Post,
        Method::PUT => HttpMethod::Put,
        Method::PATCH => HttpMethod::Patch,
        Method::DELETE => HttpMethod::Delete,
        _ => HttpMethod::Get,
    }
}

/// Adds the types that operations only refer to, or that streams of changes have.
fn components(mut schemas: Schemas) -> Components {
    add_schema::<api::Stored>(&mut schemas);
    add_schema::<api::Written>(&mut schemas);
    add_schema::<api::Metadata>(&mut schemas);
    add_schema::<api::MetadataPatch>(&mut schemas);
    add_schema::<api::Page<api::TreeItem>>(&mut schemas);
    add_schema::<api::NestedTree>(&mut schemas);
    add_schema::<api::More>(&mut schemas);
    add_schema::<api::Page<api::Change>>(&mut schemas);
    add_schema::<api::Reset>(&mut schemas);
    add_schema::<api::Problem>(&mut schemas);
    let token = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).bearer_format("JWT");
    ComponentsBuilder::new()
        .schemas_from_iter(schemas)
        .security_scheme(TOKEN, SecurityScheme::Http(token.build()))
        .build()
}
