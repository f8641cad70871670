//! AWS' shared credentials file. Other programs renew the temporary credentials in it:
//! <https://docs.aws.amazon.com/sdkref/latest/guide/file-format.html>.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use kvs_system::config::AwsVariables;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;

use super::CredentialsError;

/// The default profile.
const DEFAULT: &str = "default";

/// One profile of the file.
#[derive(Debug)]
pub(in super::super) struct CredentialsFile {
    path: PathBuf,
    profile: String,
}

impl CredentialsFile {
    /// The profile that the environment selects. `None` if there is no file, or if no profile is selected and the
    /// default one has no credentials.
    pub(super) fn find(variables: &AwsVariables) -> Result<Option<Self>, CredentialsError> {
        let Some(path) = variables.credentials_file.clone() else { return Ok(None) };
        let profile = variables.profile.clone().unwrap_or_else(|| DEFAULT.to_owned());
        let file = Self { path, profile };
        match file.read() {
            Ok(_) => Ok(Some(file)),
            Err(_) if variables.profile.is_none() => Ok(None),
            Err(reason) => Err(CredentialsError::File { path: file.path, reason }),
        }
    }

    fn read(&self) -> Result<AwsCredential, String> {
        let text = read(&self.path).map_err(|error| format!("cannot be read: {error}"))?;
        let missing = || {
            format!("profile {} has no aws_access_key_id and aws_secret_access_key", self.profile)
        };
        parse(&text, &self.profile).ok_or_else(missing)
    }
}

/// Blocks, but the file is local and tiny.
fn read(path: &Path) -> io::Result<String> {
    fs::read_to_string(path)
}

#[async_trait]
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let failed = |reason: String| object_store::Error::Generic {
            store: "S3",
            source: format!("{}: {reason}", self.path.display()).into(),
        };
        self.read().map(Arc::new).map_err(failed)
    }
}

/// The credentials of a profile. If a name occurs twice, the last value counts.
fn parse(text: &str, profile: &str) -> Option<AwsCredential> {
    let (mut id, mut secret, mut token) = (None, None, None);
    let mut within = false;
    for line in text.lines().map(str::trim) {
        if let Some(section) = line.strip_prefix('[').and_then(|rest| rest.split(']').next()) {
            within = section.trim() == profile;
            continue;
        }
        let Some((name, value)) = line.split_once('=').filter(|_| within) else { continue };
        let place = match name.trim().to_ascii_lowercase().as_str() {
            "aws_access_key_id" => &mut id,
            "aws_secret_access_key" => &mut secret,
            "aws_session_token" => &mut token,
            _ => continue,
        };
        *place = Some(value.trim().to_owned()).filter(|value| !value.is_empty());
    }
    Some(AwsCredential { key_id: id?, secret_key: secret?, token })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const FILE: &str = "# mine\n[default]\naws_access_key_id = AKIA1\n\
        aws_secret_access_key=a/b+c=\n\n[ other ]\r\nAWS_ACCESS_KEY_ID=AKIA2\r\n\
        aws_secret_access_key = s2\r\naws_session_token = t2==\r\nregion = eu-central-1\r\n\
        [half]\naws_access_key_id = AKIA3\n";

    #[test]
    fn each_profile_has_its_own_credentials() {
        let of = |profile| parse(FILE, profile).map(|key| (key.key_id, key.secret_key, key.token));
        assert_eq!(of("default"), Some(("AKIA1".into(), "a/b+c=".into(), None)));
        assert_eq!(of("other"), Some(("AKIA2".into(), "s2".into(), Some("t2==".into()))));
        assert_eq!(of("half"), None);
        assert_eq!(of("none"), None);
    }

    #[tokio::test]
    async fn changes_of_the_file_apply_to_the_next_request() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("credentials");
        fs::write(&path, FILE).unwrap();
        let credentials_file = Some(path.clone());
        let variables = AwsVariables { credentials_file, ..AwsVariables::default() };
        let file = CredentialsFile::find(&variables).unwrap().unwrap();
        assert_eq!(file.get_credential().await.unwrap().key_id, "AKIA1");
        fs::write(&path, FILE.replace("AKIA1", "AKIA9")).unwrap();
        assert_eq!(file.get_credential().await.unwrap().key_id, "AKIA9");
    }

    #[test]
    fn a_selected_profile_must_have_credentials_and_a_missing_file_is_no_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("credentials");
        let of = |profile: Option<&str>| {
            let credentials_file = Some(path.clone());
            let profile = profile.map(str::to_owned);
            let variables = AwsVariables { credentials_file, profile, ..AwsVariables::default() };
            CredentialsFile::find(&variables).map(|file| file.is_some())
        };
        assert!(!of(None).unwrap());
        assert!(of(Some("other")).is_err());
        fs::write(&path, FILE).unwrap();
        assert!(of(Some("other")).unwrap());
        let error = of(Some("half")).unwrap_err().to_string();
        assert!(error.contains("profile half has no aws_access_key_id"), "{error}");
    }

    proptest! {
        #[test]
        fn values_are_parsed_as_they_were_written(
            id in "[A-Z0-9]{16,20}",
            secret in "[A-Za-z0-9/+=]{40}",
            noise in "[^\\[]{0,60}",
        ) {
            let text = format!(
                "{noise}\n[x]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n"
            );
            let key = parse(&text, "x").unwrap();
            prop_assert_eq!((key.key_id, key.secret_key), (id, secret));
        }

        #[test]
        fn any_text_is_parsed_without_a_panic(text in any::<String>(), profile in "[a-z]{1,3}") {
            let _ = parse(&text, &profile);
        }
    }
}
