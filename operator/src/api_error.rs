//! Readable errors of the API server.

use kube::Error;
use kube::core::Status;
use kvs_operator_core::text::with_advice;
use kvs_types::causes::with_causes;

use crate::lease_guard::LeaseExpired;

/// Describes an error. The messages of `kube` include a debug representation of the response.
pub fn describe(error: &Error) -> String {
    match error {
        Error::Api(status) => of(status),
        // Nothing was sent.
        Error::Service(error) if error.is::<LeaseExpired>() => error.to_string(),
        Error::Service(error) => unanswered(&**error),
        Error::HyperError(error) => unanswered(error),
        Error::ReadEvents(error) => unanswered(error),
        other => error_chain(other),
    }
}

fn of(status: &Status) -> String {
    let (code, said) = (status.code, status.message.trim());
    match status.reason.as_str() {
        // How `kube` marks a response that is not from an API server, such as from a proxy.
        "Failed to parse error data" => {
            with_advice(&format!("HTTP {code} instead of an API response: {said}"))
        }
        reason if said.is_empty() => format!("HTTP {code} {reason}").trim_end().to_owned(),
        _ => with_advice(said),
    }
}

fn unanswered(error: &(dyn std::error::Error + 'static)) -> String {
    format!("the API server does not answer: {}", error_chain(error))
}

/// Whether the API server rejects a request for a reason that lasts until a user changes something.
pub fn is_permanent(error: &Error) -> bool {
    let Error::Api(status) = error else { return false };
    !owner_is_unknown_yet(status)
        && (matches!(status.code, 400..=403 | 405..=407 | 410..=428)
            || status.message.contains("calling webhook")
            || is_too_large(error))
}

/// Whether an error belongs in a condition. Conflicts and overload pass with the next attempt, and an API server that
/// does not answer accepts no status either.
pub fn is_reportable(error: &Error) -> bool {
    is_permanent(error) || matches!(error, Error::Api(status) if status.code == 500)
}

/// Whether an object is refused for its size. Beside the API server, etcd and the connection to it have limits, whose
/// errors arrive with status 500.
pub fn is_too_large(error: &Error) -> bool {
    const SIGNS: [&str; 3] = ["request is too large", "message larger than max", "Too long: "];
    let Error::Api(status) = error else { return false };
    status.code == 413 || SIGNS.iter().any(|sign| status.message.contains(sign))
}

/// Whether an API server that checks owners, as `OpenShift`'s does, has not learned our custom resources yet. It learns
/// them within half a minute after they are installed.
pub fn owner_is_unknown_yet(status: &Status) -> bool {
    status.message.contains("cannot find RESTMapping")
}

/// An error with its causes, and with advice if it is a known one.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    with_advice(&with_causes(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Signs of a debug representation.
    const DUMPS: &[&str] =
        &["Status {", "Some(", "ApiError", "ServiceError", "HyperError", "StatusDetails"];

    fn api(message: &str, reason: &str, code: u16) -> Error {
        let details =
            serde_json::json!({ "causes": [{ "reason": "r", "message": "m", "field": "f" }] });
        let details = serde_json::from_value(details).unwrap();
        Error::Api(Status::failure(message, reason).with_code(code).with_details(details).boxed())
    }

    #[test]
    fn new_custom_resources_are_no_permanent_error() {
        let why =
            "services \"db\" is forbidden: cannot set blockOwnerDeletion in this case because ";
        let unknown = format!("{why}cannot find RESTMapping for APIVersion kvs.kalzu.dev/v1alpha1");
        assert!(!is_permanent(&api(&unknown, "Forbidden", 403)));
        assert!(is_permanent(&api(why, "Forbidden", 403)));
    }

    #[test]
    fn errors_contain_no_debug_output() {
        let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let serde = serde_json::from_str::<u8>("x").unwrap_err();
        let page = "<html>\n<h1>502 Bad Gateway</h1>";
        for (error, wanted) in [
            (
                api("services \"db\" is invalid: spec.x: no", "Invalid", 422),
                "services \"db\" is invalid: spec.x: no",
            ),
            (api("", "ServiceUnavailable", 503), "HTTP 503 ServiceUnavailable"),
            (
                api(page, "Failed to parse error data", 502),
                "HTTP 502 instead of an API response: <html> <h1>502",
            ),
            (Error::Service(refused.into()), "the API server does not answer: connection refused"),
            (Error::SerdeError(serde), "expected value at line 1"),
        ] {
            let described = describe(&error);
            assert!(described.contains(wanted), "{described}");
            assert!(!DUMPS.iter().any(|dump| described.contains(dump)), "{described}");
        }
        let long = describe(&api(&"x".repeat(100_000), "Forbidden", 403));
        assert!(long.len() < 3_000, "{}", long.len());
    }
}
