//! The variables that AWS' own tools read, as far as backups use them:
//! <https://docs.aws.amazon.com/sdkref/latest/guide/settings-reference.html>.

use std::fmt;
use std::path::{Path, PathBuf};

/// The environment's settings for S3. An empty variable counts as unset.
#[derive(Clone, Default)]
pub struct AwsVariables {
    /// `AWS_ENDPOINT_URL_S3`, else `AWS_ENDPOINT_URL`.
    pub endpoint: Option<String>,
    /// `AWS_REGION`, else `AWS_DEFAULT_REGION`.
    pub region: Option<String>,
    /// Whether `AWS_REQUEST_CHECKSUM_CALCULATION` is `when_required`: uploads then have no checksum.
    pub no_checksums: bool,
    /// `AWS_CA_BUNDLE`.
    pub ca_bundle: Option<PathBuf>,
    /// `AWS_ACCESS_KEY_ID`.
    pub access_key_id: Option<String>,
    /// `AWS_SECRET_ACCESS_KEY`.
    pub secret_access_key: Option<String>,
    /// `AWS_SESSION_TOKEN`.
    pub session_token: Option<String>,
    /// `AWS_ROLE_ARN`.
    pub role_arn: Option<String>,
    /// `AWS_ROLE_SESSION_NAME`.
    pub role_session_name: Option<String>,
    /// `AWS_WEB_IDENTITY_TOKEN_FILE`.
    pub web_identity_token_file: Option<String>,
    /// `AWS_ENDPOINT_URL_STS`, else `AWS_ENDPOINT_URL`.
    pub sts_endpoint: Option<String>,
    /// `AWS_SHARED_CREDENTIALS_FILE`, else `.aws/credentials` in `HOME`.
    pub credentials_file: Option<PathBuf>,
    /// `AWS_PROFILE`.
    pub profile: Option<String>,
    /// `AWS_CONTAINER_CREDENTIALS_FULL_URI`.
    pub container_url: Option<String>,
    /// `AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE`.
    pub container_token_file: Option<String>,
    /// `AWS_EC2_METADATA_SERVICE_ENDPOINT`, unless `AWS_EC2_METADATA_DISABLED` is `true`.
    pub metadata_endpoint: Option<String>,
}

impl AwsVariables {
    /// Reads the environment of this process.
    pub fn read() -> Self {
        Self::of(|name| std::env::var(name).ok())
    }

    fn of(variable: impl Fn(&str) -> Option<String>) -> Self {
        let named = |name: &str| variable(name).filter(|text| !text.is_empty());
        let is = |name: &str, value: &str| {
            named(name).is_some_and(|text| text.eq_ignore_ascii_case(value))
        };
        let in_home = || Some(Path::new(&named("HOME")?).join(".aws/credentials"));
        let metadata = named("AWS_EC2_METADATA_SERVICE_ENDPOINT");
        Self {
            endpoint: named("AWS_ENDPOINT_URL_S3").or_else(|| named("AWS_ENDPOINT_URL")),
            region: named("AWS_REGION").or_else(|| named("AWS_DEFAULT_REGION")),
            no_checksums: is("AWS_REQUEST_CHECKSUM_CALCULATION", "when_required"),
            ca_bundle: named("AWS_CA_BUNDLE").map(PathBuf::from),
            access_key_id: named("AWS_ACCESS_KEY_ID"),
            secret_access_key: named("AWS_SECRET_ACCESS_KEY"),
            session_token: named("AWS_SESSION_TOKEN"),
            role_arn: named("AWS_ROLE_ARN"),
            role_session_name: named("AWS_ROLE_SESSION_NAME"),
            web_identity_token_file: named("AWS_WEB_IDENTITY_TOKEN_FILE"),
            sts_endpoint: named("AWS_ENDPOINT_URL_STS").or_else(|| named("AWS_ENDPOINT_URL")),
            credentials_file: named("AWS_SHARED_CREDENTIALS_FILE")
                .map(PathBuf::from)
                .or_else(in_home),
            profile: named("AWS_PROFILE"),
            container_url: named("AWS_CONTAINER_CREDENTIALS_FULL_URI"),
            container_token_file: named("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
            metadata_endpoint: metadata.filter(|_| !is("AWS_EC2_METADATA_DISABLED", "true")),
        }
    }
}

/// Shows no secret.
impl fmt::Debug for AwsVariables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { endpoint, region, .. } = self;
        write!(f, "AwsVariables({endpoint:?}, {region:?})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(variables: &[(&str, &str)]) -> AwsVariables {
        AwsVariables::of(|name| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn a_variable_for_one_service_takes_precedence_over_the_one_for_all() {
        let both = of(&[("AWS_ENDPOINT_URL", "https://a"), ("AWS_ENDPOINT_URL_S3", "https://s3")]);
        assert_eq!(both.endpoint.as_deref(), Some("https://s3"));
        assert_eq!(both.sts_endpoint.as_deref(), Some("https://a"));
        assert_eq!(of(&[("AWS_ENDPOINT_URL", "")]).endpoint, None);
    }

    #[test]
    fn the_metadata_service_is_named_and_not_disabled_or_absent() {
        let named = ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:1");
        assert!(of(&[named]).metadata_endpoint.is_some());
        assert!(of(&[named, ("AWS_EC2_METADATA_DISABLED", "True")]).metadata_endpoint.is_none());
        assert!(of(&[("AWS_EC2_METADATA_DISABLED", "false")]).metadata_endpoint.is_none());
    }

    #[test]
    fn the_credentials_file_is_the_named_one_or_the_one_in_the_home() {
        let home = ("HOME", "/home/ann");
        let file = |variables: &[_]| of(variables).credentials_file;
        assert_eq!(file(&[home]), Some("/home/ann/.aws/credentials".into()));
        assert_eq!(file(&[home, ("AWS_SHARED_CREDENTIALS_FILE", "/x")]), Some("/x".into()));
        assert_eq!(file(&[]), None);
    }
}
