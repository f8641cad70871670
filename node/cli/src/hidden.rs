//! Keys that a recursive command leaves unchanged, because its user cannot list them.

use kvs_client::{Client, ClientError};

use crate::failure::is_unknown_request;
use crate::{Failure, format, output};

/// Says why the lists of the keys at and below `key` are incomplete, if they are or may be.
pub(crate) async fn omitted(client: &Client, key: &str) -> Result<Option<String>, Failure> {
    let key = key.trim_end_matches('/');
    let place = format::prefix(key);
    match client.has_hidden(key).await {
        Ok(Some(false)) => Ok(None),
        Ok(Some(true)) => Ok(Some(format!("{place} has keys that you may not read"))),
        Ok(None) => Ok(Some(format!("{place} may have keys that your scopes do not let you read"))),
        Err(ClientError::Problem(problem)) if is_unknown_request(&problem) => {
            output::notice(format_args!(
                "the node runs an earlier release, which does not report whether {place} has keys that you may not read"
            ));
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}
