//! Which settings a running node can reload.

use crate::settings::{FIELDS, Settings};

const RELOADABLE: &[&str] = &[
    "log_level",
    "rate_limit",
    "rate_limit_window",
    "failed_login_limit",
    "backup_schedule",
    "join_only",
    "links",
    "tls.cert_file",
    "tls.key_file",
    "tls.client_ca_file",
    "tls.client_crl_file",
    "tls.client_name",
];

/// Whether a running node can reload the setting with this name, such as `tls.cert_file`.
pub fn reloadable(name: &str) -> bool {
    RELOADABLE.contains(&name)
}

/// Whether a setting can be in the live file: a running node can reload it, or it is `fenced`, which a fenced node checks.
/// Settings of files cannot, since their paths are relative to the main file.
pub fn may_be_live(name: &str) -> bool {
    name == "fenced" || (reloadable(name) && !name.contains('.'))
}

/// The names of all settings that can be in the live file, for errors.
pub(crate) fn live_names() -> String {
    let names: Vec<_> =
        FIELDS.iter().map(|field| field.path).filter(|name| may_be_live(name)).collect();
    names.join(", ")
}

/// The names of the settings that differ between two configurations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// A running node can reload them.
    pub reloaded: Vec<&'static str>,
    /// They change only after a restart.
    pub need_restart: Vec<&'static str>,
}

/// Compares two configurations.
pub fn diff(old: &Settings, new: &Settings) -> Changes {
    let changed = FIELDS.iter().filter(|field| (field.get)(old) != (field.get)(new));
    let (reloaded, need_restart) =
        changed.map(|field| field.path).partition(|name| reloadable(name));
    Changes { reloaded, need_restart }
}
