//! The routes in the OpenAPI document.

use utoipa::openapi::path::Operation;
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::response::ResponseBuilder;
use utoipa::openapi::{Content, RefOr};

use crate::http::openapi::describe::{
    Description, JSON, anything, bytes, one_of, response_with, text, text_like, with_header,
};

/// As Go writes durations, for example `90s` or `1m30s`.
const DURATION: &str = "^([0-9]{1,6}(ms|s|m))+$";
/// Of at most 64 bits.
pub(crate) const NUMBER: &str = "^[0-9]{1,19}$";

pub(crate) fn read(operation: Description) -> Description {
    let found = "The value in a list, its bytes in base64. With `recurse`, all values whose keys begin with the path; \
                 with `keys`, only these keys; with `raw`, the bytes of the value.";
    let bodies = [(JSON, anything()), ("text/plain", bytes().into())];
    let recurse =
        "Return all values whose keys begin with the path, which can end within a segment.";
    let index =
        "Wait until the index differs from this one: `X-Consul-Index` of an earlier response.";
    common(operation)
        .summary("Reads keys like Consul, and waits for changes")
        .query("recurse", text(), recurse)
        .query("keys", text(), "Return only the keys that begin with the path.")
        .query("separator", text(), "With `keys`, return keys only up to this text.")
        .query("raw", text(), "Return only the bytes of the value.")
        .query("index", text_like(NUMBER), index)
        .query("wait", text_like(DURATION), "How long to wait (default: 5m; at most 10m).")
        .query("consistent", text(), "Accepted. The response is that of this node all the same.")
        .answers_with(200, with_index(response_with(found, &bodies)))
        .answers_with(404, with_index(response_with("There is no such key.", &[])))
}

pub(crate) fn write(operation: Description) -> Description {
    let body = RequestBodyBuilder::new()
        .description(Some(
            "The value, empty without a body. Its content type is determined from its bytes.",
        ))
        .content("application/octet-stream", Content::new(Some(bytes())));
    common(operation)
        .summary("Writes a key like Consul")
        .query("flags", text_like(NUMBER), "A number of 64 bits to store with the value.")
        .query(
            "cas",
            text_like(NUMBER),
            "Write only if the `ModifyIndex` is this; 0: if the key is absent.",
        )
        .request_body(body)
        .answers_with(200, response_with("Whether the value was written.", &[(JSON, anything())]))
        .answers_with(
            409,
            response_with(
                "The value exceeds a quota, or concurrent changes prevented the write.",
                &[],
            ),
        )
        .answers_with(422, response_with("The value violates a schema.", &[]))
}

pub(crate) fn delete(operation: Description) -> Description {
    let recurse = "Delete all keys that begin with the path and that the caller may read. The response has the header \
                   `Kvs-Hidden: true` if the field `hidden` of `_ls` was true for the path.";
    common(operation)
        .summary("Deletes keys like Consul")
        .query("recurse", text(), recurse)
        .query("cas", text_like(NUMBER), "Delete only if the `ModifyIndex` is this.")
        .answers_with(200, response_with("Whether the key is absent now.", &[(JSON, anything())]))
}

pub(crate) fn agent(operation: Description) -> Description {
    constant(operation, "Returns the names of this node and its datacenter like Consul")
}

pub(crate) fn leader(operation: Description) -> Description {
    constant(operation, "Returns the address of this node, where Consul names its leader")
}

pub(crate) fn datacenters(operation: Description) -> Description {
    constant(operation, "Returns the name of the datacenter like Consul")
}

pub(crate) fn services(operation: Description) -> Description {
    constant(operation, "Returns no services, for clients of Consul that check for them")
}

fn constant(operation: Description, summary: &str) -> Description {
    common(operation).summary(summary).answers_with(
        200,
        with_index(response_with("JSON like that of Consul.", &[(JSON, anything())])),
    )
}

fn common(operation: Description) -> Description {
    let unsupported = "Not supported. The text has the reason.";
    operation
        .header("X-Consul-Token", text(), "The token, instead of `Authorization`.")
        .query("token", text(), "The token, instead of a header. Proxies may log it with the URL.")
        .query("dc", text(), "The name of this datacenter, `consul_datacenter`.")
        .query("ns", one_of(&["", "default"]), "There are no namespaces.")
        .answers_with(501, response_with(unsupported, &[]))
}

fn with_index(response: ResponseBuilder) -> ResponseBuilder {
    with_header(response, "X-Consul-Index", "Differs if the content does, on every node.")
}

/// Errors of these routes are plain text, and missing credentials are 403.
pub(crate) fn text_errors(operation: &mut Operation) {
    let responses = &mut operation.responses.responses;
    responses.remove("401");
    for (status, response) in responses.iter_mut().filter(|(status, _)| status.as_str() >= "400") {
        if let RefOr::T(response) = response {
            response.content.clear();
            if status != "404" {
                let text = Content::new(Some(text()));
                response.content.insert("text/plain".to_owned(), text.into());
            }
        }
    }
}
