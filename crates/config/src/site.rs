//! The values of `site` and `links`.

use kvs_types::SiteName;

use crate::{
    address::{SeedError, split},
    error::Reason,
    value::{Bounds, Raw, Setting},
};

/// Why a text is not the address of another site.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkAddressError {
    /// It has a scheme, or several addresses.
    #[error("write one host:port, with the link port of the other site")]
    Form,
    /// Its host or its port is invalid.
    #[error(transparent)]
    Part(#[from] SeedError),
}

/// Checks an entry of `links`.
pub fn check_link(text: &str) -> Result<(), LinkAddressError> {
    if text.contains(',') || text.contains("://") {
        return Err(LinkAddressError::Form);
    }
    split(text)?;
    Ok(())
}

impl Setting for SiteName {
    type Bound = u64;

    fn read(raw: &Raw, _: &Bounds<u64>) -> Result<Self, Reason> {
        let text = raw.text()?;
        text.parse::<Self>()
            .map_err(|error| Reason::not_a("site name", text, Some(format!("it {error}"))))
    }

    fn raw(&self) -> Raw {
        Raw::shown(self)
    }
}
