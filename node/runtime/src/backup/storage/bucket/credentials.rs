//! Where the credentials for S3 come from: the first source that the settings or the environment name. Addresses are
//! also only taken from there, and there are no default ones.

mod file;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use kvs_config::{BackupS3, TargetError, check_credentials_url, check_endpoint};
use kvs_system::config::AwsVariables;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use thiserror::Error;

use self::file::CredentialsFile;

/// The default session name of an assumed role.
const SESSION: &str = "kvs";

/// Why there are no credentials. No request was sent.
#[derive(Debug, Error)]
pub enum CredentialsError {
    #[error(
        "there is no key for {0}: set access_key_id and secret_access_key_file under backup_s3, or \
         AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment"
    )]
    None(String),
    #[error("cannot read the secret key in {path}", path = .path.display())]
    Secret { path: PathBuf, source: io::Error },
    #[error("{variable}: {value} is not allowed: {source}")]
    Address { variable: &'static str, value: String, source: TargetError },
    /// The first variable needs the second one.
    #[error("{0} is set: set {1}, too")]
    Incomplete(&'static str, &'static str),
    /// The shared credentials file has no usable credentials.
    #[error("{path}: {reason}", path = .path.display())]
    File { path: PathBuf, reason: String },
}

/// A source of credentials. All but the first issue temporary ones, which are renewed before they expire.
#[derive(Debug)]
pub(super) enum Source {
    /// A fixed key, optionally with a session token, which cannot be renewed.
    Static(StaticKey),
    /// A role, assumed with the token of a service account (IAM roles for service accounts).
    WebIdentity { token_file: String, role: String, session: String, sts: String },
    /// AWS' shared credentials file, read for each request.
    File(CredentialsFile),
    /// A container credentials service (EKS Pod Identity).
    Container { url: String, token_file: String },
    /// An instance metadata service.
    Instance { endpoint: String },
}

/// Its debug format hides the secret.
pub(super) struct StaticKey {
    id: String,
    secret: String,
    token: Option<String>,
}

impl std::fmt::Debug for StaticKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "StaticKey({})", self.id)
    }
}

impl Source {
    /// The first configured source, in AWS' order:
    /// <https://docs.aws.amazon.com/sdkref/latest/guide/standardized-credentials.html>.
    pub(super) fn find(
        settings: &BackupS3,
        variables: &AwsVariables,
        place: &str,
    ) -> Result<Self, CredentialsError> {
        if let Some(source) = of_settings(settings)? {
            return Ok(source);
        }
        if let Some(source) = static_key(variables) {
            return Ok(source);
        }
        let region = settings.region.as_ref().or(variables.region.as_ref());
        if let Some(source) = web_identity(variables, region)? {
            return Ok(source);
        }
        if let Some(file) = CredentialsFile::find(variables)? {
            return Ok(Self::File(file));
        }
        if let Some(source) = container(variables)? {
            return Ok(source);
        }
        let instance = instance(settings, variables)?;
        instance.ok_or_else(|| CredentialsError::None(place.to_owned()))
    }

    /// The address of the service that issues the credentials.
    pub(super) fn address(&self) -> Option<&str> {
        match self {
            Self::Static(_) | Self::File(_) => None,
            Self::WebIdentity { sts, .. } => Some(sts),
            Self::Container { url, .. } => Some(url),
            Self::Instance { endpoint } => Some(endpoint),
        }
    }

    /// Configures the client. Each variant sets everything that its provider needs. Otherwise the builder would use the
    /// instance metadata service at its well-known address.
    pub(super) fn apply(self, builder: AmazonS3Builder) -> AmazonS3Builder {
        match self {
            Self::Static(StaticKey { id, secret, token }) => {
                let builder = builder.with_access_key_id(id).with_secret_access_key(secret);
                token.into_iter().fold(builder, AmazonS3Builder::with_token)
            }
            Self::File(file) => builder.with_credentials(Arc::new(file)),
            Self::WebIdentity { token_file, role, session, sts } => builder
                .with_config(Key::WebIdentityTokenFile, token_file)
                .with_config(Key::RoleArn, role)
                .with_config(Key::RoleSessionName, session)
                .with_config(Key::StsEndpoint, sts),
            Self::Container { url, token_file } => builder
                .with_config(Key::ContainerCredentialsFullUri, url)
                .with_config(Key::ContainerAuthorizationTokenFile, token_file),
            Self::Instance { endpoint } => builder.with_metadata_endpoint(endpoint),
        }
    }
}

fn of_settings(settings: &BackupS3) -> Result<Option<Source>, CredentialsError> {
    let key = settings.access_key_id.as_ref().zip(settings.secret_access_key_file.as_ref());
    let Some((id, path)) = key else { return Ok(None) };
    let secret = std::fs::read_to_string(path)
        .map_err(|source| CredentialsError::Secret { path: path.clone(), source })?;
    let secret = secret.trim().to_owned();
    Ok(Some(Source::Static(StaticKey { id: id.clone(), secret, token: None })))
}

fn static_key(variables: &AwsVariables) -> Option<Source> {
    let (id, secret) = variables.access_key_id.clone().zip(variables.secret_access_key.clone())?;
    Some(Source::Static(StaticKey { id, secret, token: variables.session_token.clone() }))
}

fn web_identity(
    variables: &AwsVariables,
    region: Option<&String>,
) -> Result<Option<Source>, CredentialsError> {
    let role = variables.role_arn.clone().zip(variables.web_identity_token_file.clone());
    let Some((role, token_file)) = role else { return Ok(None) };
    let sts = match (&variables.sts_endpoint, region) {
        (Some(endpoint), _) => {
            let refused = |source| CredentialsError::Address {
                variable: "AWS_ENDPOINT_URL_STS",
                value: endpoint.clone(),
                source,
            };
            check_endpoint(endpoint).map_err(refused)?;
            endpoint.clone()
        }
        (None, Some(region)) => format!("https://sts.{region}.amazonaws.com"),
        (None, None) => return Err(CredentialsError::Incomplete("AWS_ROLE_ARN", "AWS_REGION")),
    };
    let session = variables.role_session_name.clone().unwrap_or_else(|| SESSION.to_owned());
    Ok(Some(Source::WebIdentity { token_file, role, session, sts }))
}

fn container(variables: &AwsVariables) -> Result<Option<Source>, CredentialsError> {
    const URL: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
    const TOKEN_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
    let Some(url) = variables.container_url.clone() else { return Ok(None) };
    if let Err(source) = check_credentials_url(&url) {
        return Err(CredentialsError::Address { variable: URL, value: url, source });
    }
    let token_file = variables.container_token_file.clone();
    let token_file = token_file.ok_or(CredentialsError::Incomplete(URL, TOKEN_FILE))?;
    Ok(Some(Source::Container { url, token_file }))
}

fn instance(
    settings: &BackupS3,
    variables: &AwsVariables,
) -> Result<Option<Source>, CredentialsError> {
    const ENDPOINT: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
    let endpoint = settings.metadata_endpoint.as_ref().or(variables.metadata_endpoint.as_ref());
    let Some(endpoint) = endpoint else { return Ok(None) };
    // The one in the settings was checked already.
    if let Err(source) = check_credentials_url(endpoint) {
        return Err(CredentialsError::Address {
            variable: ENDPOINT,
            value: endpoint.clone(),
            source,
        });
    }
    Ok(Some(Source::Instance { endpoint: endpoint.trim_end_matches('/').to_owned() }))
}
