//! The schedule and the target of backups, and the servers that they may use.

use std::{fmt, net::IpAddr, path::PathBuf, str::FromStr};

use crate::schedule::{Schedule, ScheduleError};

/// When a node makes backups without a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum BackupSchedule {
    /// On each day on which the store has changed.
    #[default]
    Daily,
    /// Backups are made only on request.
    Never,
    /// At these times, whether or not the store has changed.
    At(Schedule),
}

impl FromStr for BackupSchedule {
    type Err = ScheduleError;

    fn from_str(text: &str) -> Result<Self, ScheduleError> {
        match text {
            "daily" => Ok(Self::Daily),
            "never" => Ok(Self::Never),
            _ => Schedule::with_zone(text).map(Self::At),
        }
    }
}

/// The location of backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupTarget {
    /// A folder.
    Folder(PathBuf),
    /// A prefix in an S3 bucket.
    Bucket {
        /// The name of the bucket.
        bucket: String,
        /// The prefix, without slashes around it; empty for the whole bucket.
        prefix: String,
    },
}

/// Why a target or a server of backups is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    /// Neither a folder nor an S3 address.
    #[error("write s3://bucket/prefix, or a folder")]
    Form,
    /// The name of the bucket is invalid.
    #[error("a bucket has 3 to 63 lower-case letters, digits, dots and hyphens")]
    Bucket,
    /// The prefix is invalid.
    #[error("a prefix has no empty parts, no . and .., and no control characters")]
    Prefix,
    /// The URL of the server is invalid, or needs TLS.
    #[error("it must be https://host, or http://host on this machine, without a user or a path")]
    Endpoint,
    /// The URL of a credentials service is invalid, or needs TLS.
    #[error(
        "it must be https://host, or http:// with an address of this machine or a link-local one"
    )]
    Credentials,
}

impl FromStr for BackupTarget {
    type Err = TargetError;

    fn from_str(text: &str) -> Result<Self, TargetError> {
        let Some(place) = text.strip_prefix("s3://") else {
            let folder = !text.is_empty() && !text.starts_with("s3:") && !text.contains("://");
            return if folder { Ok(Self::Folder(text.into())) } else { Err(TargetError::Form) };
        };
        let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
        let prefix = prefix.strip_suffix('/').unwrap_or(prefix);
        check_bucket(bucket)?;
        check_prefix(prefix)?;
        Ok(Self::Bucket { bucket: bucket.to_owned(), prefix: prefix.to_owned() })
    }
}

fn check_bucket(bucket: &str) -> Result<(), TargetError> {
    let allowed =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b".-".contains(&byte);
    let is_valid = (3..=63).contains(&bucket.len()) && bucket.bytes().all(allowed);
    if is_valid { Ok(()) } else { Err(TargetError::Bucket) }
}

fn check_prefix(prefix: &str) -> Result<(), TargetError> {
    let wrong = |part: &str| ["", ".", ".."].contains(&part) || part.contains(char::is_control);
    if !prefix.is_empty() && prefix.split('/').any(wrong) {
        return Err(TargetError::Prefix);
    }
    Ok(())
}

impl fmt::Display for BackupTarget {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(path) => write!(out, "{}", path.display()),
            Self::Bucket { bucket, prefix } if prefix.is_empty() => write!(out, "s3://{bucket}"),
            Self::Bucket { bucket, prefix } => write!(out, "s3://{bucket}/{prefix}"),
        }
    }
}

/// Checks the URL of an S3 server, which needs TLS unless it is on this machine.
///
/// # Errors
///
/// The URL is invalid or needs TLS.
pub fn check_endpoint(text: &str) -> Result<(), TargetError> {
    let (tls, host) = match (text.strip_prefix("https://"), text.strip_prefix("http://")) {
        (Some(host), _) => (true, host),
        (None, Some(host)) => (false, host),
        (None, None) => return Err(TargetError::Endpoint),
    };
    let host = host.strip_suffix('/').unwrap_or(host);
    let is_allowed = is_host(host) && (tls || is_local(host));
    if is_allowed { Ok(()) } else { Err(TargetError::Endpoint) }
}

/// Whether the text can be a host with an optional port. User names are refused.
fn is_host(text: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || ".-:[]_".contains(c);
    !text.is_empty() && text.chars().all(allowed)
}

/// Checks the URL of a service that provides credentials. It needs TLS, unless it is on this machine or has an address of AWS'
/// metadata services, which is link-local.
///
/// # Errors
///
/// The URL is invalid or needs TLS.
pub fn check_credentials_url(text: &str) -> Result<(), TargetError> {
    let (scheme, rest) = text.split_once("://").ok_or(TargetError::Credentials)?;
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let link_local = || is_host(host) && bare(host).parse().is_ok_and(is_link_local);
    let is_allowed =
        check_endpoint(&format!("{scheme}://{host}")).is_ok() || scheme == "http" && link_local();
    let graphic = path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#');
    if is_allowed && graphic { Ok(()) } else { Err(TargetError::Credentials) }
}

/// AWS uses `fd00:ec2::/32` for IPv6 like 169.254.0.0/16 for IPv4.
fn is_link_local(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.segments()[..2] == [0xfd00, 0xec2],
    }
}

/// A host without its port and brackets.
fn bare(host: &str) -> &str {
    match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    }
}

/// Whether a host, with or without a port, is this machine.
fn is_local(host: &str) -> bool {
    let bare = bare(host);
    bare == "localhost" || bare.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_a_folder_or_a_bucket_with_a_prefix() {
        for text in ["backups", "/var/backups", "s3://abc", "s3://a.b-1/x/y"] {
            assert_eq!(text.parse::<BackupTarget>().unwrap().to_string(), text);
        }
        assert_eq!("s3://abc/x/".parse::<BackupTarget>().unwrap().to_string(), "s3://abc/x");
        let long = format!("s3://{}", "a".repeat(63));
        assert!(long.parse::<BackupTarget>().is_ok());
        for text in [
            "",
            "s3:abc",
            "s3://",
            "s3://ab",
            "s3://ABC",
            "s3://abc//x",
            "s3://abc/../x",
            "gs://abc",
            "s3://abc/\n",
            &format!("{long}a"),
        ] {
            assert!(text.parse::<BackupTarget>().is_err(), "{text}");
        }
    }

    #[test]
    fn an_endpoint_is_reached_over_tls_or_on_this_machine() {
        for text in [
            "https://s3.example.org",
            "https://10.0.0.1:9000/",
            "http://127.0.0.1:9000",
            "http://localhost",
            "http://[::1]:80",
        ] {
            assert_eq!(check_endpoint(text), Ok(()), "{text}");
        }
        for text in [
            "http://s3.example.org",
            "http://10.0.0.1",
            "s3.example.org",
            "https://",
            "ftp://a",
            "http://localhost@evil.example",
            "https://a/b",
            "http://127.0.0.1.evil.example",
        ] {
            assert_eq!(check_endpoint(text), Err(TargetError::Endpoint), "{text}");
        }
    }

    #[test]
    fn credentials_are_requested_over_tls_on_this_machine_or_link_locally() {
        for text in [
            "https://sts.example.org",
            "https://vault.example.org/v1/credentials",
            "http://127.0.0.1:9000/v1/credentials",
            "http://localhost",
            "http://169.254.170.23/v1/credentials",
            "http://169.254.169.254",
            "http://[fd00:ec2::23]:80/v1/credentials",
        ] {
            assert_eq!(check_credentials_url(text), Ok(()), "{text}");
        }
        for text in [
            "",
            "http://10.0.0.1/v1",
            "http://[fd00:ec3::23]/v1",
            "http://metadata.example.org",
            "http://169.254.170.23.example.org/v1",
            "http://169.254.170.23@example.org/v1",
            "http://169.254.170.23:80@example.org/v1",
            "ftp://169.254.170.23",
            "https://a/b c",
            "https://",
        ] {
            assert_eq!(check_credentials_url(text), Err(TargetError::Credentials), "{text}");
        }
    }
}
