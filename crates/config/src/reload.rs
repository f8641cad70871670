//! Which settings a running node can reload.

use crate::settings::{FIELDS, Settings};

const RELOADABLE: &[&str] = &[
    "log_level",
    "allow_plain_http",
    "rate_limit",
    "rate_limit_window",
    "failed_login_limit",
    "backup_schedule",
    "backup_retention",
    "backup_target",
    "backup_recipients",
    "backup_s3.endpoint",
    "backup_s3.region",
    "backup_s3.access_key_id",
    "backup_s3.secret_access_key_file",
    "backup_s3.metadata_endpoint",
    "join_only",
    "links",
    "tls.cert_file",
    "tls.key_file",
    "tls.client_ca_file",
    "tls.client_crl_file",
    "tls.client_name",
];

/// Settings that would do harm if they applied before a change of others, which need a restart. Both are named by how
/// they begin.
const WAITS_FOR: &[(&str, &[&str])] = &[
    ("links", &["site", "cluster_file", "peer_tls."]),
    // All callers behind a proxy that is not trusted yet would share one limit.
    ("rate_limit", &["trusted_proxies"]),
    ("failed_login_limit", &["trusted_proxies"]),
];

/// Whether a running node can reload the setting with this name, such as `tls.cert_file`.
pub fn reloadable(name: &str) -> bool {
    RELOADABLE.contains(&name)
}

/// Whether a setting can be in the live file: a running node can reload it, or it is `fenced`, which a fenced node checks.
/// Settings of files cannot, since their paths are relative to the main file. Nor can those about the storage of backups,
/// which earlier releases refuse there.
pub fn may_be_live(name: &str) -> bool {
    let is_in_main_file = name.contains('.') || name.starts_with("backup_");
    matches!(name, "fenced" | "backup_schedule") || (reloadable(name) && !is_in_main_file)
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

/// Compares two configurations. A setting that depends on a change that needs a restart needs one too.
pub fn diff(old: &Settings, new: &Settings) -> Changes {
    let changed = FIELDS.iter().filter(|field| (field.get)(old) != (field.get)(new));
    let changed: Vec<_> = changed.map(|field| field.path).collect();
    let has_changed = |start: &&str| changed.iter().any(|name| name.starts_with(start));
    let switches_tls = old.tls.cert_file.is_some() != new.tls.cert_file.is_some();
    let waits = |name: &str| {
        let mut rules = WAITS_FOR.iter().filter(|(start, _)| name.starts_with(start));
        switches_tls && name.starts_with("tls.")
            || rules.any(|(_, others)| others.iter().any(has_changed))
    };
    let (reloaded, need_restart) =
        changed.iter().copied().partition(|name| reloadable(name) && !waits(name));
    Changes { reloaded, need_restart }
}

impl Settings {
    /// Takes the values of the settings with these names from `new`.
    pub fn adopt(&mut self, new: &Self, names: &[&str]) {
        for field in FIELDS.iter().filter(|field| names.contains(&field.path)) {
            (field.copy)(self, new);
        }
    }
}
