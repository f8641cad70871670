//! The certificate authority with which clients verify the node.

use crate::http::handler::response::with_type;
use crate::http::openapi::describe::{Description, response_with, text};
use crate::http::{Call, HandlerResult, Problem};

const PEM: &str = "application/x-pem-file";

/// `GET /ca.crt`.
pub(crate) async fn read(call: Call) -> HandlerResult {
    call.query.finish()?;
    let database = call.node.database();
    if database.settings().tls.cert_file.is_some() {
        return Err(Problem::NoCa("presents the certificate in `tls.cert_file` instead"));
    }
    let ca = database.authenticator().store_ca().ok_or(Problem::NoCa("has no cluster file"))?;
    Ok(with_type(PEM, ca.pem().to_owned()))
}

pub(crate) fn describe(operation: Description) -> Description {
    let certificates = "The certificate in PEM, or two while the CA is being replaced.";
    operation
        .summary("Returns the store's own certificate authority")
        .details(
            "Unless the connection is already trusted, compare the SHA-256 hash of the response with the output of \
             `kvs ca --fingerprint` on a node. A node with `tls.cert_file` returns 404.",
        )
        .answers_with(200, response_with(certificates, &[(PEM, text().into())]))
        .refuses(&[404])
}
