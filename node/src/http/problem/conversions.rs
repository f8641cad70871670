//! Conversions of errors from other modules to problems.

use kvs_core::decide::Rejection;
use kvs_core::engine::{ForgetError, UpgradeError};

use super::{NotForgotten, Problem};
use crate::backup::storage::BackupStorageError;
use crate::cluster::{ForgetMemberError, UpgradeFormatError};
use crate::database::admin::Departure;
use crate::database::{Contended, ReadError, SetModeError};
use crate::http::denial::Denial;
use crate::node::accounts::AccountError;
use crate::storage::store::StoreError;
use crate::storage::writer::{SubmitError, WriteError};

impl From<StoreError> for Problem {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Full { .. } => Self::DiskFull,
            StoreError::Damaged(_) | StoreError::Row { .. } => Self::Damaged(error.to_string()),
            StoreError::Failed(_) => Self::Internal(error.to_string()),
        }
    }
}

impl From<BackupStorageError> for Problem {
    fn from(error: BackupStorageError) -> Self {
        tracing::warn!(error = &error as &dyn std::error::Error, "the backup storage failed");
        Self::BackupStorage(error.to_string())
    }
}

impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Store(error) => error.into(),
            ReadError::Aborted(error) => Self::Internal(error.to_string()),
        }
    }
}

impl From<SubmitError> for Problem {
    fn from(error: SubmitError) -> Self {
        match error {
            SubmitError::QueueFull => Self::QueueFull,
            SubmitError::Stopping => Self::Stopping,
            SubmitError::Leaving => Self::Departing(Departure::Leaving),
            SubmitError::Store(error) => error.into(),
        }
    }
}

impl From<AccountError> for Problem {
    fn from(error: AccountError) -> Self {
        match error {
            AccountError::MissingScope(missing) => Denial::from(missing).into(),
            AccountError::Read(error) => error.into(),
            AccountError::Submit(error) => error.into(),
            AccountError::Refused(refused) => refused.into(),
            AccountError::Record(error) => Self::Damaged(error.to_string()),
            error => Self::Account(error),
        }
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
                Self::Internal(error.to_string())
            }
        }
    }
}

impl From<UpgradeFormatError> for Problem {
    fn from(error: UpgradeFormatError) -> Self {
        match error {
            UpgradeFormatError::Refused(UpgradeError::NotAMember) => Self::NotMember,
            UpgradeFormatError::Refused(refused) => Self::NotUpgraded(refused),
            UpgradeFormatError::NoResponse => Self::Internal(error.to_string()),
        }
    }
}

impl From<WriteError> for Problem {
    fn from(refused: WriteError) -> Self {
        match refused {
            WriteError::Rejected(rejection) => rejection.into(),
            WriteError::Damaged => Self::Damaged(refused.to_string()),
            WriteError::Full => Self::DiskFull,
        }
    }
}

impl From<Rejection> for Problem {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Absent(absence) => Self::Absent(absence),
            Rejection::Condition { current } => Self::Precondition(current),
            Rejection::Changed => Self::Contended,
        }
    }
}

impl From<Contended> for Problem {
    fn from(Contended: Contended) -> Self {
        Self::Contended
    }
}
