//! Why a binding cannot start, or is not current.

use std::sync::Arc;

use kvs_types::secret;

use crate::client::retry::explained;
use crate::{ClientError, DecodeError, ErrorClass};

/// Why [`Client::bind`](crate::Client::bind) has failed, or why a [`Bound`](crate::Bound) value is not current.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BindError {
    /// The stored content does not fit the type. It has to be corrected.
    #[error(transparent)]
    InvalidConfig(#[from] InvalidConfig),
    /// No node delivers the current content. That may pass.
    #[error("{0}")]
    Unavailable(String),
    /// The key is invalid, or a node refuses the credentials or their scopes.
    #[error(transparent)]
    Refused(Arc<ClientError>),
    /// The updates have ended for good.
    #[error("{0}")]
    Stopped(&'static str),
}

/// Content that does not fit the type of a binding. The text names the key and the field, and omits the value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the configuration is invalid at {:?}: {reason}", self.path())]
#[non_exhaustive]
pub struct InvalidConfig {
    /// The key that is bound.
    pub key: String,
    /// The path below the key, such as `db/port`. It is empty if the whole document is at fault. Below a segment
    /// `secrets`, each name that the type does not declare is `*`, since the keys of a map can be secrets too.
    pub field: String,
    /// What is wrong with the field.
    pub reason: String,
}

impl InvalidConfig {
    pub(super) fn new(key: &str, error: &DecodeError) -> Self {
        Self {
            key: key.to_owned(),
            field: error.public_field(secret::is_marked(key)),
            reason: error.reason().to_owned(),
        }
    }

    pub(super) fn reported_path(&self) -> Option<String> {
        Some(self.path()).filter(|path| !path.is_empty())
    }

    fn path(&self) -> String {
        let separator = if self.key.is_empty() || self.field.is_empty() { "" } else { "/" };
        format!("{}{separator}{}", self.key, self.field)
    }
}

impl From<ClientError> for BindError {
    fn from(error: ClientError) -> Self {
        match error.class() {
            ErrorClass::Refused => Self::Refused(Arc::new(error)),
            _ => Self::Unavailable(explained(&error)),
        }
    }
}
