//! Recognizes errors of S3, and which of them are transient.

use bytes::Bytes;
use http::{Method, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use object_store::client::{HttpError, HttpErrorKind, HttpResponse};
use thiserror::Error;

/// Limit for responses that are read at once: errors, and all responses to a POST.
const MAX_BODY: usize = 1 << 20;

/// Codes of transient errors that S3 sends with status 400 or 200:
/// <https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html>.
const TRANSIENT: [&str; 5] =
    ["RequestTimeout", "InternalError", "SlowDown", "ServiceUnavailable", "OperationAborted"];

/// A transient error. `object_store` repeats the request.
#[derive(Debug, Error)]
#[error("S3 replied {status}: {reason}")]
pub(super) struct Unavailable {
    status: StatusCode,
    reason: String,
}

/// Turns transient errors into errors of the transport, and the body of other errors into plain text. A response to a
/// POST can be an error with status 200, since S3 begins to respond before it has finished.
pub(super) async fn check(
    method: &Method,
    response: HttpResponse,
) -> Result<HttpResponse, HttpError> {
    let (mut head, body) = response.into_parts();
    if !(head.status.is_client_error() || head.status.is_server_error() || method == Method::POST) {
        return Ok(HttpResponse::from_parts(head, body));
    }
    let body = match Limited::new(body, MAX_BODY).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) => return Err(HttpError::new_boxed(HttpErrorKind::Request, error)),
    };
    let error = ErrorBody::parse(&body);
    if head.status.is_success() {
        let Some(error) = error else { return Ok(HttpResponse::from_parts(head, body.into())) };
        head.status = if error.is_transient() {
            StatusCode::SERVICE_UNAVAILABLE
        } else {
            StatusCode::BAD_REQUEST
        };
        return refused(head, Some(error), body);
    }
    refused(head, error, body)
}

fn refused(
    head: http::response::Parts,
    error: Option<ErrorBody>,
    body: Bytes,
) -> Result<HttpResponse, HttpError> {
    let status = head.status;
    let is_transient = match status {
        StatusCode::NOT_IMPLEMENTED => false,
        StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT => true,
        _ => status.is_server_error() || error.as_ref().is_some_and(ErrorBody::is_transient),
    };
    let reason = error.map(|error| format!("{}: {}", error.code, error.message));
    if is_transient {
        let reason = reason.unwrap_or_else(|| "no reason".to_owned());
        return Err(HttpError::new(HttpErrorKind::Request, Unavailable { status, reason }));
    }
    Ok(HttpResponse::from_parts(head, reason.map_or(body, Bytes::from).into()))
}

#[derive(Debug, PartialEq, Eq)]
struct ErrorBody {
    code: String,
    message: String,
}

impl ErrorBody {
    /// `None` if the body is no error. It may be a list that contains errors.
    fn parse(body: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(body).ok()?.trim_start();
        let root = match text.strip_prefix("<?xml") {
            Some(rest) => rest.split_once("?>")?.1.trim_start(),
            None => text,
        };
        let within = root.strip_prefix("<Error").filter(|rest| rest.starts_with(['>', ' ']))?;
        let element = |name: &str| {
            let (_, rest) = within.split_once(&format!("<{name}>"))?;
            Some(rest.split_once("</")?.0.trim().to_owned())
        };
        Some(Self { code: element("Code")?, message: element("Message").unwrap_or_default() })
    }

    fn is_transient(&self) -> bool {
        TRANSIENT.contains(&self.code.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DENIED: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>AccessDenied</Code>\
        <Message>Access Denied</Message><RequestId>1</RequestId></Error>";

    async fn reply(method: Method, status: u16, body: &str) -> Result<(u16, String), String> {
        let response = http::Response::builder().status(status).body(body.to_owned().into());
        let response = check(&method, response.unwrap()).await.map_err(|e| e.to_string())?;
        let (head, body) = response.into_parts();
        let body = body.bytes().await.unwrap();
        Ok((head.status.as_u16(), String::from_utf8(body.to_vec()).unwrap()))
    }

    #[tokio::test]
    async fn permanent_errors_have_the_text_of_s3() {
        let denied = (403, "AccessDenied: Access Denied".to_owned());
        assert_eq!(reply(Method::PUT, 403, DENIED).await, Ok(denied));
        assert_eq!(reply(Method::PUT, 403, "no").await, Ok((403, "no".into())));
        assert_eq!(reply(Method::PUT, 501, "no").await, Ok((501, "no".into())));
    }

    #[tokio::test]
    async fn transient_errors_are_errors_of_the_transport() {
        let busy = DENIED.replace("AccessDenied", "RequestTimeout");
        for (status, body) in [(503, DENIED), (500, ""), (429, ""), (408, ""), (400, &*busy)] {
            let error = reply(Method::PUT, status, body).await.unwrap_err();
            assert!(error.contains(&format!("S3 replied {status}")), "{error}");
        }
    }

    #[tokio::test]
    async fn errors_with_status_200_are_recognized() {
        let denied = (400, "AccessDenied: Access Denied".to_owned());
        assert_eq!(reply(Method::POST, 200, &format!("\n  {DENIED}")).await, Ok(denied));
        let busy = DENIED.replace("AccessDenied", "InternalError");
        assert!(reply(Method::POST, 200, &busy).await.is_err());
        for fine in ["", "<DeleteResult><Error><Code>InternalError</Code></Error></DeleteResult>"] {
            assert_eq!(reply(Method::POST, 200, fine).await, Ok((200, fine.to_owned())));
        }
        // A downloaded file can have any content.
        assert_eq!(reply(Method::GET, 200, DENIED).await, Ok((200, DENIED.to_owned())));
    }
}
