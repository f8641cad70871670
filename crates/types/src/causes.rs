//! Errors and their causes as one line of text.

use std::error::Error;
use std::iter::successors;

/// An error with all its causes, except those that it quotes already.
pub fn with_causes(error: &dyn Error) -> String {
    successors(error.source(), |&cause| cause.source())
        .fold(error.to_string(), |text, cause| append(text, &cause.to_string()))
}

/// An error with only its innermost cause, for errors whose other causes merely name libraries.
pub fn with_root_cause(error: &dyn Error) -> String {
    append(error.to_string(), &root_cause(error))
}

/// The innermost cause, which may be the error itself.
pub fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

fn append(text: String, cause: &str) -> String {
    if text.contains(cause) { text } else { format!("{text}: {cause}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("{0}")]
    struct Caused<E>(&'static str, #[source] E);

    #[test]
    fn each_cause_is_named_once() {
        let error =
            Caused("cannot save", Caused("save", Caused("sync", std::io::Error::other("full"))));
        assert_eq!(with_causes(&error), "cannot save: sync: full");
        assert_eq!(with_root_cause(&error), "cannot save: full");
        assert_eq!(with_root_cause(&error.1.1.1), "full");
    }
}
