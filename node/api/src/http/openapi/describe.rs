//! Builders for the descriptions of operations in the OpenAPI document.

use http::StatusCode;
use kvs_client::{PROBLEM_CONTENT_TYPE, Problem};
use utoipa::ToSchema;
use utoipa::openapi::header::HeaderBuilder;
use utoipa::openapi::path::{OperationBuilder, ParameterBuilder, ParameterIn};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::response::ResponseBuilder;
use utoipa::openapi::schema::{ObjectBuilder, Schema, SchemaType, Type};
use utoipa::openapi::{Content, Ref, RefOr, Required};

use crate::http::handler::query::MAX_ITEMS;
pub(crate) use kvs_client::JSON_CONTENT_TYPE as JSON;

/// The description of the parameter `after`.
pub(crate) const AFTER: &str = "Continue after this cursor, the `next` of the previous page.";

pub(super) type Schemas = Vec<(String, RefOr<Schema>)>;

/// The description of an operation, with the schemas of its JSON bodies.
pub(crate) struct Description {
    pub(super) operation: OperationBuilder,
    pub(super) schemas: Schemas,
}

impl Description {
    pub(crate) fn summary(self, text: &str) -> Self {
        Self { operation: self.operation.summary(Some(text)), ..self }
    }

    pub(crate) fn details(self, text: &str) -> Self {
        Self { operation: self.operation.description(Some(text)), ..self }
    }

    /// An optional query parameter.
    pub(crate) fn query(self, name: &str, schema: Schema, description: &str) -> Self {
        self.optional(ParameterIn::Query, name, schema, description)
    }

    /// An optional request header.
    pub(crate) fn header(self, name: &str, schema: Schema, description: &str) -> Self {
        self.optional(ParameterIn::Header, name, schema, description)
    }

    fn optional(self, place: ParameterIn, name: &str, schema: Schema, description: &str) -> Self {
        let parameter = ParameterBuilder::new()
            .name(name)
            .parameter_in(place)
            .required(Required::False)
            .schema(Some(schema))
            .description(Some(description));
        Self { operation: self.operation.parameter(parameter), ..self }
    }

    /// The parameters `limit` and `after` of most lists.
    pub(crate) fn paged(self) -> Self {
        self.query("limit", count(1, MAX_ITEMS), "The maximum number of items (default: 100).")
            .query("after", text(), AFTER)
    }

    pub(crate) fn request_body(self, body: RequestBodyBuilder) -> Self {
        Self { operation: self.operation.request_body(Some(body.build())), ..self }
    }

    /// A request body that is required, by media type.
    pub(crate) fn takes(self, bodies: &[(&str, RefOr<Schema>)], description: &str) -> Self {
        let described = (!description.is_empty()).then_some(description);
        let body = RequestBodyBuilder::new().required(Some(Required::True)).description(described);
        let add = |body: RequestBodyBuilder, (kind, schema): &(&str, RefOr<Schema>)| {
            body.content(*kind, Content::new(Some(schema.clone())))
        };
        self.request_body(bodies.iter().fold(body, add))
    }

    pub(crate) fn takes_json<T: ToSchema>(mut self) -> Self {
        add_schema::<T>(&mut self.schemas);
        self.takes(&[(JSON, reference::<T>())], "")
    }

    pub(crate) fn answers_with(self, status: u16, response: ResponseBuilder) -> Self {
        Self { operation: self.operation.response(status.to_string(), response), ..self }
    }

    /// A response with a JSON body.
    pub(crate) fn answers<T: ToSchema>(mut self, status: u16, description: &str) -> Self {
        add_schema::<T>(&mut self.schemas);
        self.answers_with(status, response_with(description, &[(JSON, reference::<T>())]))
    }

    /// Responses with a problem document.
    pub(crate) fn refuses(self, statuses: &[u16]) -> Self {
        statuses.iter().fold(self, |operation, status| {
            let problem = [(PROBLEM_CONTENT_TYPE, reference::<Problem>())];
            operation.answers_with(*status, response_with(meaning(*status), &problem))
        })
    }
}

/// Adds a type and the types within it.
pub(super) fn add_schema<T: ToSchema>(schemas: &mut Schemas) {
    schemas.push((T::name().into_owned(), T::schema()));
    T::schemas(schemas);
}

/// A response with these bodies, by media type.
pub(crate) fn response_with(
    description: &str,
    bodies: &[(&str, RefOr<Schema>)],
) -> ResponseBuilder {
    let response = ResponseBuilder::new().description(description);
    bodies.iter().fold(response, |response, (kind, schema)| {
        response.content(*kind, Content::new(Some(schema.clone())))
    })
}

/// Adds a header to a response.
pub(crate) fn with_header(
    response: ResponseBuilder,
    name: &str,
    description: &str,
) -> ResponseBuilder {
    let header = HeaderBuilder::new().schema(Some(text())).description(Some(description));
    response.header(name, header.build())
}

/// A reference to the schema of `T`. Outside of [`Description`], `T` must be listed in `components` in `openapi.rs`.
pub(crate) fn reference<T: ToSchema>() -> RefOr<Schema> {
    Ref::from_schema_name(T::name()).into()
}

/// Any JSON.
pub(crate) fn anything() -> RefOr<Schema> {
    Schema::from(ObjectBuilder::new().schema_type(SchemaType::AnyValue)).into()
}

/// Any text.
pub(crate) fn text() -> Schema {
    ObjectBuilder::new().schema_type(Type::String).into()
}

/// A text that matches a regular expression.
pub(crate) fn text_like(pattern: &str) -> Schema {
    ObjectBuilder::new().schema_type(Type::String).pattern(Some(pattern)).into()
}

/// The UUID of a version.
pub(crate) fn version_id() -> Schema {
    text_like("^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")
}

/// One of a few texts.
pub(crate) fn one_of(texts: &[&str]) -> Schema {
    let texts = texts.iter().copied();
    ObjectBuilder::new().schema_type(Type::String).enum_values(Some(texts)).into()
}

/// A flag, which can be given without a value.
pub(crate) fn switch() -> Schema {
    ObjectBuilder::new().schema_type(Type::String).enum_values(Some(["", "true", "false"])).into()
}

/// A whole number within bounds.
pub(crate) fn count(least: usize, greatest: usize) -> Schema {
    ObjectBuilder::new()
        .schema_type(Type::Integer)
        .minimum(Some(least))
        .maximum(Some(greatest))
        .into()
}

/// Bytes of any kind.
pub(crate) fn bytes() -> Schema {
    ObjectBuilder::new()
        .schema_type(Type::String)
        .content_media_type("application/octet-stream")
        .into()
}

/// What an error status means.
fn meaning(status: u16) -> &'static str {
    match status {
        400 => "The path, the query, a header or the body is malformed.",
        401 => {
            "The credentials are missing or invalid. `WWW-Authenticate` has the accepted \
                scheme."
        }
        403 => "The caller lacks a permission, the node is read-only, or the key is reserved.",
        404 => "It does not exist. The body has details, such as when a key was deleted.",
        408 => "The body was not received in time.",
        409 => {
            "The request conflicts with the current state, such as a full quota. The body has the \
                reason. Try again if its type is `urn:kvs:problem:contended`."
        }
        412 => "A condition in the headers does not hold.",
        413 => "The body exceeds a limit.",
        415 => "The content type of the body is not supported.",
        422 => "The JSON is valid but has invalid content.",
        429 => "The client exceeds a rate limit. Try again after the time in `Retry-After`.",
        431 => "The headers exceed a limit.",
        500 => "An internal error. The log of the node has details under the request ID.",
        502 => "The backup storage failed.",
        503 => {
            "The node cannot serve the request now. Try again after the time in \
                `Retry-After`."
        }
        507 => "The disk is full.",
        other => {
            let known = StatusCode::from_u16(other).ok();
            known.and_then(|status| status.canonical_reason()).unwrap_or("A problem.")
        }
    }
}
