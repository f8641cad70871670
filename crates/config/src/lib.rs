//! The settings of a KVS node: names, defaults, ranges, and the source of each value.
//!
//! This crate does no I/O: the texts of the file, the environment and the options are arguments.
//!
//! The table [`Settings`] is the source of everything else: the parser, the default file, the schema and the listing.

mod address;
mod backup;
mod check;
mod choice;
mod error;
mod field;
mod issuer;
mod load;
mod memory;
mod path;
mod print;
mod quantity;
mod recipient;
mod reload;
mod renamed;
mod schedule;
mod settings;
mod site;
mod source;
mod value;

#[cfg(test)]
mod tests;

pub use crate::memory::SCARCE_MEMORY;
pub use crate::{
    address::{
        AdvertiseAddress, AdvertiseAddressError, Network, NetworkError, PEER_PORT_OFFSET, Seed,
        SeedError,
    },
    backup::{BackupSchedule, BackupTarget, TargetError, check_credentials_url, check_endpoint},
    choice::{ClientName, Durability, LogFormat, LogLevel},
    error::{ConfigError, Problem, Reason},
    issuer::{AddressError, OidcIssuer, check_address},
    load::{Effective, Files, load, log_format},
    path::{PathError, expand},
    print::{default_file, effective_listing, first_file, schema},
    quantity::{Duration, QuantityError, Size},
    reload::{Changes, diff, may_be_live, reloadable},
    schedule::{Schedule, ScheduleError},
    settings::{BASIC_SETTINGS, BackupS3, Kubernetes, Limits, PeerTls, Settings, Tls},
    site::{LinkAddressError, check_link},
    source::{Origin, is_setting_variable},
};

/// The configuration file in a pod of the operator. The operator starts the node with it, and commands in the pod find the
/// node by it.
pub const POD_FILE: &str = "/etc/kvs/config/config.yaml";

/// The live file in a pod of the operator.
pub const POD_LIVE_FILE: &str = "/etc/kvs/live/live.yaml";
