//! Pages of the manual whose commands need a situation that no other scenario has.

pub(super) mod edges;
pub(super) mod install;

use std::time::Duration;

const WITHIN: Duration = Duration::from_mins(3);
