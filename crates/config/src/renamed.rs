//! Settings of the first KVS, which was written in Go, and their new names.

use crate::error::Reason;

enum Replacement {
    /// The new name and an example of its form.
    Renamed(&'static str, &'static str),
    /// Why there is no such setting any more.
    Removed(&'static str),
}

use Replacement::{Removed, Renamed};

const OWN_PACE: &str = "nodes pull from each other at their own pace; leave it out";
const ALWAYS_TLS: &str = "traffic between nodes is always under TLS; leave it out";

const RENAMED: &[(&str, Replacement)] = &[
    ("gossip_interval_min", Renamed("gossip_interval", "1s")),
    ("gossip_interval_max", Renamed("gossip_interval", "1s")),
    ("bootstrap_max_age_hours", Renamed("bootstrap_max_age", "720h")),
    ("token_ttl_hours", Renamed("token_ttl", "1h")),
    ("throttle_delay_ms", Renamed("bootstrap_rate", "64MiB")),
    ("fetch_delay_ms", Removed(OWN_PACE)),
    ("storage_compression_enabled", Renamed("compression_enabled", "true")),
    ("default_compression_level", Renamed("compression_level", "3")),
    ("storage_compression_level", Renamed("compression_level", "3")),
    ("max_json_size", Renamed("limits.value_size", "1MiB")),
    ("max_value_size", Renamed("limits.value_size", "1MiB")),
    ("max_revisions", Renamed("revisions", "3")),
    ("revision_count", Renamed("revisions", "3")),
    ("anonymous_read_enabled", Renamed("allow_anonymous_read", "true")),
    ("anonymous_write_enabled", Renamed("allow_anonymous_write", "true")),
    ("rate_limit_enabled", Renamed("rate_limiting_enabled", "false")),
    ("rate_limit_requests", Renamed("rate_limit", "100")),
    ("tamper_log_enabled", Renamed("tamper_logging_enabled", "true")),
    ("tamper_log_actions", Removed("every change is logged once tamper_logging_enabled is true")),
    ("backup_enabled", Removed("backups are made unless backup_schedule is never")),
    ("backup_path", Renamed("backup_target", "/var/backups/kvs")),
    ("backup_retention_days", Renamed("backup_retention", "7d")),
    ("cluster_secret", Renamed("cluster_file", "cluster.kvs")),
    ("cluster_tls_enabled", Removed(ALWAYS_TLS)),
    ("cluster_tls_skip_verify", Removed(ALWAYS_TLS)),
    ("cluster_tls_cert_file", Removed(ALWAYS_TLS)),
    ("cluster_tls_key_file", Removed(ALWAYS_TLS)),
    ("tls_cert_file", Renamed("tls.cert_file", "cert.pem")),
    ("tls_key_file", Renamed("tls.key_file", "key.pem")),
];

/// The units of numbers in the first KVS, if they were not seconds.
const UNITS: &[(&str, &str)] = &[("backup_retention", "d")];

/// The error for an old name. `assign` formats a setting and its value for the source of the old one.
pub(crate) fn refusal(written: &str, assign: impl Fn(&str, &str) -> String) -> Option<Reason> {
    let (_, replacement) = RENAMED.iter().find(|(old, _)| *old == written)?;
    Some(match replacement {
        Renamed(path, value) => Reason::Renamed(assign(path, value)),
        Removed(why) => Reason::Gone(why),
    })
}

pub(crate) fn unit_of_bare_number(path: &str) -> Option<&'static str> {
    UNITS.iter().find(|(name, _)| *name == path).map(|(_, unit)| *unit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{field, settings::Settings, value::Raw};

    #[test]
    fn every_new_name_exists_and_takes_its_example_and_no_old_name_does() {
        for (old, replacement) in RENAMED {
            assert!(field::find(old).is_none(), "{old} is a setting");
            if let Renamed(path, example) = replacement {
                let field = field::find(path).expect(path);
                let set = (field.set)(&mut Settings::default(), &Raw::Text((*example).to_owned()));
                assert_eq!(set, Ok(()), "{old}");
            }
        }
    }

    #[test]
    fn every_unit_belongs_to_a_setting() {
        assert!(UNITS.iter().all(|(path, _)| field::find(path).is_some()));
    }
}
