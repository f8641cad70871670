//! Conversions of errors from other modules to problems.

use kvs_core::engine::{ForgetError, UpgradeError};

use super::{NotForgotten, Problem};
use crate::backup::storage::BackupStorageError;
use crate::cluster::{ForgetMemberError, UpgradeFormatError};
use crate::database::SetModeError;
use crate::operations::Error;

impl<E: Into<Error>> From<E> for Problem {
    fn from(error: E) -> Self {
        Self::Operation(error.into())
    }
}

impl From<BackupStorageError> for Problem {
    fn from(error: BackupStorageError) -> Self {
        tracing::warn!(error = &error as &dyn std::error::Error, "the backup storage failed");
        Self::BackupStorage(error.to_string())
    }
}

impl From<SetModeError> for Problem {
    fn from(error: SetModeError) -> Self {
        match error {
            SetModeError::Configured(error) => error.into(),
            SetModeError::Writer(error) => error.into(),
        }
    }
}

impl From<ForgetMemberError> for Problem {
    fn from(error: ForgetMemberError) -> Self {
        match error {
            ForgetMemberError::Refused(ForgetError::Itself) => NotForgotten::Itself.into(),
            ForgetMemberError::Refused(ForgetError::NotAMember) => NotForgotten::NotMember.into(),
            ForgetMemberError::Refused(
                why
                @ (ForgetError::OwnSite | ForgetError::UnknownSite | ForgetError::ReachableSite),
            ) => NotForgotten::Site(why).into(),
            // The member existed a moment before, so neither is expected.
            ForgetMemberError::Refused(ForgetError::Unknown) | ForgetMemberError::NoResponse => {
                Error::Internal(error.to_string()).into()
            }
        }
    }
}

impl From<UpgradeFormatError> for Problem {
    fn from(error: UpgradeFormatError) -> Self {
        match error {
            UpgradeFormatError::Refused(UpgradeError::NotAMember) => Self::NotMember,
            UpgradeFormatError::Refused(refused) => Self::NotUpgraded(refused),
            UpgradeFormatError::NoResponse => Error::Internal(error.to_string()).into(),
        }
    }
}
