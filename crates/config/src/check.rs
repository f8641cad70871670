//! Rules that types cannot express: about the format of texts, and between settings.

use std::{fmt::Display, net::IpAddr, path::PathBuf, str::FromStr};

use crate::{
    address::{AdvertiseAddress, Network, Seed},
    backup::{BackupSchedule, BackupTarget, check_credentials_url, check_endpoint},
    error::{Problem, Reason},
    issuer::check_address,
    load::Effective,
    quantity::Size,
    recipient,
    settings::Settings,
    site::check_link,
};

/// Release 0.1 copied its defaults into the file that it created, and these two are far too low for live copies.
pub(crate) fn outdated_defaults(settings: &Settings) -> Vec<String> {
    let (set, default) = (&settings.limits, Settings::default().limits);
    let limits = [
        ("streams_per_caller", set.streams_per_caller, 16, default.streams_per_caller),
        ("streams_total", set.streams_total, 1_000, default.streams_total),
    ];
    let outdated = limits.into_iter().filter(|(_, set, old, _)| set == old);
    let warning = |(name, _, old, new)| {
        format!(
            "limits.{name}: {old} was the default of release 0.1; remove the setting to allow {new}"
        )
    };
    outdated.map(warning).collect()
}

/// Returns a problem for each violated rule.
pub(crate) fn refusals(effective: &Effective) -> impl Iterator<Item = Problem> {
    let settings = &effective.settings;
    let (s3, place) = (&settings.backup_s3, "place for backups");
    let broken = [
        ("node_id", node_name(settings)),
        ("store_name", store_name(settings)),
        ("data_dir", data_dir(settings)),
        ("cors_allowed_origins", cors(settings)),
        ("seed_nodes", malformed("seed", &settings.seed_nodes, Seed::from_str)),
        ("site", site(settings)),
        ("links", malformed("link", &settings.links, check_link).or_else(|| links(settings))),
        ("trusted_proxies", malformed("network", &settings.trusted_proxies, Network::from_str)),
        ("certificate_names", malformed("host", &settings.certificate_names, check_host)),
        ("oidc", oidc(settings)),
        ("kubernetes.audience", kubernetes_audience(settings)),
        ("kubernetes.issuer", kubernetes_issuer(settings)),
        ("kubernetes.api_server", api_server(settings)),
        ("queue_size", queue_size(settings)),
        ("limits.batch_size", fits_value(settings, settings.limits.batch_size)),
        ("limits.answer_size", fits_value(settings, settings.limits.answer_size)),
        (
            "backup_schedule",
            malformed("schedule", &settings.backup_schedule, BackupSchedule::from_str),
        ),
        ("backup_target", malformed(place, &settings.backup_target, BackupTarget::from_str)),
        ("backup_recipients", recipient::refusal(&settings.backup_recipients)),
        ("backup_s3.endpoint", malformed(place, &s3.endpoint, check_endpoint)),
        (
            "backup_s3.metadata_endpoint",
            malformed("metadata service", &s3.metadata_endpoint, check_credentials_url),
        ),
        backup_key(settings),
        peer_tls(settings),
        tls(settings),
        client_crl(settings),
    ];
    broken.into_iter().filter_map(|(path, reason)| Some(effective.problem(path, reason?)))
}

/// Why the first text that `parse` refuses is not a `noun`.
fn malformed<'a, T, E: Display>(
    noun: &str,
    texts: impl IntoIterator<Item = &'a String>,
    parse: impl Fn(&'a str) -> Result<T, E>,
) -> Option<Reason> {
    let (text, error) = texts.into_iter().find_map(|text| Some((text, parse(text).err()?)))?;
    Some(Reason::not_a(noun, text, Some(error.to_string())))
}

/// The maximum length in DNS.
const MAX_NODE_ID: usize = 253;

fn node_name(settings: &Settings) -> Option<Reason> {
    let name = settings.node_id.as_deref()?;
    let is_valid = (1..=MAX_NODE_ID).contains(&name.len()) && !name.chars().any(char::is_control);
    let wanted = || format!("of 1 to {MAX_NODE_ID} bytes without control characters");
    (!is_valid).then(|| Reason::not_a("name", &name.escape_debug().to_string(), Some(wanted())))
}

/// `kvs login` uses it as the name of a folder, and people type it as an argument.
fn store_name(settings: &Settings) -> Option<Reason> {
    let name = settings.store_name.as_deref()?;
    let is_valid = name.len() <= 63
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    let wanted = "of up to 63 letters, digits, `.`, `-` and `_` that begins with a letter or digit";
    let shown = name.escape_debug().to_string();
    (!is_valid).then(|| Reason::not_a("name", &shown, Some(wanted.to_owned())))
}

/// A certificate has neither ports nor the brackets of IPv6 addresses.
fn check_host(text: &str) -> Result<(), &'static str> {
    let is_name = |host: AdvertiseAddress| host.name() == Some(text) && text.is_ascii();
    let is_valid = text.parse::<IpAddr>().is_ok() || text.parse().is_ok_and(is_name);
    is_valid
        .ok_or("write a name or an address without a port, such as kvs.example.org or 192.0.2.1")
}

fn data_dir(settings: &Settings) -> Option<Reason> {
    settings.data_dir.as_os_str().is_empty().then_some(Reason::NoValue)
}

fn cors(settings: &Settings) -> Option<Reason> {
    let wrong = settings.cors_allowed_origins.iter().find(|origin| !is_origin(origin))?;
    let form = "scheme://host or scheme://host:port without a path, or *".to_owned();
    Some(Reason::not_a("web origin", wrong, Some(form)))
}

fn site(settings: &Settings) -> Option<Reason> {
    let value = settings.site.as_ref().filter(|_| !settings.clustering_enabled)?.to_string();
    Some(Reason::AtOdds { value, why: "a site requires clustering_enabled".to_owned() })
}

fn links(settings: &Settings) -> Option<Reason> {
    let value = settings.links.first().filter(|_| settings.site.is_none())?.clone();
    let why = "links require site, the name of this node's own site".to_owned();
    Some(Reason::AtOdds { value, why })
}

fn oidc(settings: &Settings) -> Option<Reason> {
    let refused = |value: &str, why: &str| {
        Some(Reason::AtOdds { value: value.to_owned(), why: why.to_owned() })
    };
    for (at, issuer) in settings.oidc.iter().enumerate() {
        let addresses = [Some(&issuer.issuer), issuer.jwks_uri.as_ref()];
        for address in addresses.into_iter().flatten() {
            if let Err(error) = check_address(address) {
                return refused(address, &error.to_string());
            }
        }
        if issuer.audience.is_empty() {
            return refused(&issuer.issuer, "its audience is empty, so any token would do");
        }
        match (&issuer.client_id, &issuer.client_secret_file, &issuer.client_secret_env) {
            (_, Some(_), Some(_)) => {
                let why = "it has both client_secret_file and client_secret_env";
                return refused(&issuer.issuer, why);
            }
            (None, Some(_), _) | (None, _, Some(_)) => {
                return refused(&issuer.issuer, "it has a client secret, but no client_id");
            }
            _ => {}
        }
        if !begins_a_name(&issuer.prefix) {
            return refused(&issuer.prefix, "no user or group has a name that begins so");
        }
        for earlier in settings.oidc[..at].iter().filter(|other| other.issuer == issuer.issuer) {
            // A job chooses its audience freely. With one prefix, it could choose how its claims become a name.
            if earlier.audience == issuer.audience || earlier.prefix == issuer.prefix {
                let why =
                    "it is a duplicate; each entry of an issuer needs its own audience and prefix";
                return refused(&issuer.issuer, why);
            }
            if earlier.client_id.is_some() && issuer.client_id.is_some() {
                return refused(&issuer.issuer, "only one of its entries can have a client_id");
            }
        }
    }
    None
}

/// Whether names of users can begin with this: up to 127 characters that names can have.
fn begins_a_name(prefix: &str) -> bool {
    let in_name = |(at, character): (usize, char)| {
        character.is_ascii_alphanumeric() || at > 0 && ".-_@:+".contains(character)
    };
    prefix.len() < 128 && prefix.char_indices().all(in_name)
}

fn kubernetes_audience(settings: &Settings) -> Option<Reason> {
    settings.kubernetes.audience.as_ref()?.is_empty().then_some(Reason::NoValue)
}

/// Two settings for one issuer could contradict each other.
fn kubernetes_issuer(settings: &Settings) -> Option<Reason> {
    let issuer = &settings.kubernetes.issuer;
    settings.kubernetes.audience.as_ref()?;
    let twice = settings.oidc.iter().any(|other| other.issuer == *issuer);
    let why = || "oidc has the same issuer".to_owned();
    twice.then(|| Reason::AtOdds { value: issuer.clone(), why: why() })
}

fn api_server(settings: &Settings) -> Option<Reason> {
    let value = &settings.kubernetes.api_server;
    let error = check_address(value).err()?;
    Some(Reason::AtOdds { value: value.clone(), why: error.to_string() })
}

/// A missing half of the key would be taken from the environment.
fn backup_key(settings: &Settings) -> (&'static str, Option<Reason>) {
    let s3 = &settings.backup_s3;
    let why = || "access_key_id and secret_access_key_file go together".to_owned();
    let at_odds = |value: String| Some(Reason::AtOdds { value, why: why() });
    match (&s3.access_key_id, &s3.secret_access_key_file) {
        (Some(id), None) => ("backup_s3.access_key_id", at_odds(id.clone())),
        (None, Some(file)) => {
            ("backup_s3.secret_access_key_file", at_odds(file.display().to_string()))
        }
        _ => ("backup_s3.access_key_id", None),
    }
}

/// Browsers send only scheme, host and port, in lower case.
fn is_origin(text: &str) -> bool {
    let host = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let in_host = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || ".-:[]_".contains(c);
    text == "*" || host.is_some_and(|host| !host.is_empty() && host.chars().all(in_host))
}

/// A batch larger than the queue could never be written.
fn queue_size(settings: &Settings) -> Option<Reason> {
    let batch = settings.limits.batch_size;
    let why = || format!("it must hold a batch, and limits.batch_size is {batch}");
    at_least(settings.queue_size, batch, why)
}

fn peer_tls(settings: &Settings) -> (&'static str, Option<Reason>) {
    let tls = &settings.peer_tls;
    all_or_none(
        &[
            ("peer_tls.ca_file", &tls.ca_file),
            ("peer_tls.cert_file", &tls.cert_file),
            ("peer_tls.key_file", &tls.key_file),
        ],
        "peer_tls needs ca_file, cert_file and key_file, or none of them",
    )
}

fn tls(settings: &Settings) -> (&'static str, Option<Reason>) {
    let tls = &settings.tls;
    all_or_none(
        &[("tls.cert_file", &tls.cert_file), ("tls.key_file", &tls.key_file)],
        "tls needs cert_file and key_file, or neither",
    )
}

fn client_crl(settings: &Settings) -> (&'static str, Option<Reason>) {
    let tls = &settings.tls;
    let why = "without client_ca_file, client certificates are not accepted";
    ("tls.client_crl_file", needs(tls.client_crl_file.as_ref(), tls.client_ca_file.is_some(), why))
}

fn needs(given: Option<&PathBuf>, there: bool, why: &str) -> Option<Reason> {
    let value = given.filter(|_| !there)?.display().to_string();
    Some(Reason::AtOdds { value, why: why.to_owned() })
}

fn all_or_none(
    files: &[(&'static str, &Option<PathBuf>)],
    why: &str,
) -> (&'static str, Option<Reason>) {
    let given = files.iter().filter_map(|(path, file)| Some((*path, file.as_ref()?)));
    let given: Vec<_> = given.collect();
    match given.first() {
        Some((path, file)) if given.len() < files.len() => {
            let value = file.display().to_string();
            (path, Some(Reason::AtOdds { value, why: why.to_owned() }))
        }
        _ => (files[0].0, None),
    }
}

/// Batches and responses must be able to contain the largest value.
fn fits_value(settings: &Settings, size: Size) -> Option<Reason> {
    let value = settings.limits.value_size;
    at_least(size, value, || format!("it must hold a value, and limits.value_size is {value}"))
}

fn at_least(size: Size, least: Size, why: impl FnOnce() -> String) -> Option<Reason> {
    (size < least).then(|| Reason::AtOdds { value: size.to_string(), why: why() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_tls_needs_all_files_or_none() {
        for given in 0..8 {
            let mut effective = Effective::default();
            let file = |bit: u8| (given & bit != 0).then(|| "a.pem".into());
            let tls = &mut effective.settings.peer_tls;
            (tls.ca_file, tls.cert_file, tls.key_file) = (file(1), file(2), file(4));
            let refusal: Vec<_> = refusals(&effective).map(|problem| problem.to_string()).collect();
            assert_eq!(refusal.is_empty(), given == 0 || given == 7, "{given}: {refusal:?}");
            assert!(
                refusal.iter().all(|refusal| refusal.contains("or none of them")),
                "{refusal:?}"
            );
        }
    }

    #[test]
    fn a_certificate_needs_its_key() {
        let mut effective = Effective::default();
        effective.settings.tls.cert_file = Some("a.pem".into());
        let refusal: Vec<_> = refusals(&effective).map(|problem| problem.to_string()).collect();
        assert!(
            refusal[0].contains("tls.cert_file: a.pem") && refusal[0].contains("key_file"),
            "{refusal:?}"
        );
        effective.settings.tls.key_file = Some("b.pem".into());
        assert_eq!(refusals(&effective).count(), 0);
    }

    #[test]
    fn revocation_lists_need_authorities() {
        let mut effective = Effective::default();
        let check = |effective: &Effective, wanted: &str| {
            let refusal: Vec<_> = refusals(effective).map(|problem| problem.to_string()).collect();
            assert!(refusal.concat().contains(wanted), "{refusal:?}");
            assert_eq!(refusal.is_empty(), wanted.is_empty(), "{refusal:?}");
        };
        effective.settings.tls.client_ca_file = Some("ca.pem".into());
        check(&effective, "");
        effective.settings.tls.client_crl_file = Some("crl.pem".into());
        check(&effective, "");
        effective.settings.tls.client_ca_file = None;
        check(&effective, "tls.client_crl_file: crl.pem is refused: without client_ca_file");
    }
}
