//! One setting of a connection, which follows its file. The library and the command line both read their files with it.

use std::fmt;
use std::path::{Path, PathBuf};

use reqwest::Url;

use super::secret::{self, Entry, Secret};
use super::{EMPTY, Recipients, SettingsError, parse_urls};
use crate::transport::{Identity, Trust};

/// Returns the value of a text, or what is wrong with it.
type Parse<T> = fn(&str) -> Result<T, String>;

/// The last valid value of a setting that may come from a file. Creating it fails if the file is invalid.
pub struct Setting<T> {
    /// What warnings call it.
    name: &'static str,
    parse: Parse<T>,
    value: Option<T>,
    file: Option<PathBuf>,
    /// The last valid text of the file. Texts are compared, since the time of a file can stay the same after a change.
    text: Option<String>,
    is_failing: bool,
    is_from_variable: bool,
}

impl Setting<Vec<Url>> {
    /// The addresses in the Secret.
    pub fn servers(secret: Option<&Secret>) -> Result<Self, SettingsError> {
        Self::new("address", parse_servers).open(None, secret, secret::URL)
    }
}

impl Setting<Recipients> {
    /// The addresses that the token of the Secret came with. There is no value if it came with none.
    #[doc(hidden)]
    pub fn recipients(secret: Option<&Secret>) -> Result<Self, SettingsError> {
        let value = secret.and_then(|_| Recipients::of_variable());
        let setting = Self::new("address", |text| parse_servers(text).map(Recipients));
        Self { value, ..setting }.open(None, secret, secret::URL)
    }
}

impl Setting<String> {
    /// The token in a file, or else in the Secret.
    pub fn token(file: Option<&Path>, secret: Option<&Secret>) -> Result<Self, SettingsError> {
        Self::new("token", parse_token).open(file, secret, secret::TOKEN)
    }

    /// As [`Self::token`], but while the file has no text, the token is empty. Another program may be about to write it.
    pub fn token_or_empty(
        file: Option<&Path>,
        secret: Option<&Secret>,
    ) -> Result<Self, SettingsError> {
        let parse =
            |text: &str| if text.is_empty() { Ok(String::new()) } else { parse_token(text) };
        let opened = Self::new("token", parse).open(file, secret, secret::TOKEN)?;
        // A file that becomes empty later is being replaced, and keeps its last token.
        Ok(Self { parse: parse_token, ..opened })
    }

    /// The advice for [`Client::with_token_advice`](crate::Client::with_token_advice).
    pub fn advice(&self) -> Option<&'static str> {
        self.is_from_variable.then_some(Secret::TOKEN_ADVICE)
    }
}

impl Setting<Trust> {
    /// The certificate authorities in a PEM file, or else in the Secret.
    pub fn authorities(
        file: Option<&Path>,
        secret: Option<&Secret>,
    ) -> Result<Self, SettingsError> {
        Self::new("certificate authority", parse_authorities).open(file, secret, secret::CA)
    }
}

impl Setting<Identity> {
    /// The client certificate and its key in a PEM file.
    pub fn identity(file: Option<&Path>) -> Result<Self, SettingsError> {
        Self::new("client certificate", parse_identity).with_file(file)
    }
}

impl<T> Setting<T> {
    /// `None` while neither a file nor a variable has provided it.
    pub const fn value(&self) -> Option<&T> {
        self.value.as_ref()
    }

    /// The file that it follows.
    pub fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// Reads the file again, and returns whether the value has changed. While the file is missing or invalid, as during its
    /// replacement, the last value stays, and `warn` is called once.
    pub fn reload(&mut self, warn: impl FnOnce(String)) -> bool {
        let result = self.load();
        let was_failing = std::mem::replace(&mut self.is_failing, result.is_err());
        result.unwrap_or_else(|error| {
            if !was_failing {
                warn(format!("using the last {}: {error}", self.name));
            }
            false
        })
    }

    /// The same setting with a value that never changes.
    pub(super) fn fixed(self, value: T) -> Self {
        Self { value: Some(value), file: None, ..self }
    }

    const fn new(name: &'static str, parse: Parse<T>) -> Self {
        Self {
            name,
            parse,
            value: None,
            file: None,
            text: None,
            is_failing: false,
            is_from_variable: false,
        }
    }

    fn open(
        mut self,
        file: Option<&Path>,
        secret: Option<&Secret>,
        entry: Entry,
    ) -> Result<Self, SettingsError> {
        let Some(secret) = secret.filter(|_| file.is_none()) else { return self.with_file(file) };
        if let Some(text) = secret.text(entry) {
            let invalid = |fault| SettingsError::Variable { name: entry.variable, fault };
            self.value = Some((self.parse)(&trimmed(&text)).map_err(invalid)?);
            self.is_from_variable = true;
        }
        self.file = Some(secret.file(entry));
        self.load()?;
        Ok(self)
    }

    fn with_file(mut self, file: Option<&Path>) -> Result<Self, SettingsError> {
        if let Some(path) = file {
            self.read(path)?;
            // A pipe, such as that of `<(command)` in a shell, can be read only once.
            self.file = path.is_file().then(|| path.to_owned());
        }
        Ok(self)
    }

    fn load(&mut self) -> Result<bool, SettingsError> {
        // A file of the Secret that has never been there is not missing.
        let file = self.file.as_ref().filter(|path| self.text.is_some() || path.exists());
        file.cloned().map_or(Ok(false), |path| self.read(&path))
    }

    fn read(&mut self, path: &Path) -> Result<bool, SettingsError> {
        let invalid = |fault| SettingsError::File { path: path.to_owned(), fault };
        let bytes =
            std::fs::read(path).map_err(|error| invalid(format!("cannot be read: {error}")))?;
        let text = trimmed(&String::from_utf8_lossy(&bytes));
        if self.text.as_ref() == Some(&text) {
            return Ok(false);
        }
        self.value = Some((self.parse)(&text).map_err(invalid)?);
        (self.text, self.is_from_variable) = (Some(text), false);
        Ok(true)
    }
}

impl<T> fmt::Debug for Setting<T> {
    /// Omits the value, which may be a token or a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Setting").field("file", &self.file).finish_non_exhaustive()
    }
}

/// Omits the white space and the byte order marks that editors add. Joined files have a mark before each part.
fn trimmed(text: &str) -> String {
    text.replace('\u{feff}', "").trim().to_owned()
}

fn parse_servers(text: &str) -> Result<Vec<Url>, String> {
    let lines = text.lines().map(|line| line.trim().trim_end_matches(','));
    let text = lines.filter(|line| !line.is_empty()).collect::<Vec<_>>().join(",");
    // The beginning of a half-written `https://db` would pass for the name of a host without TLS.
    let is_cut = |server: &str| ["http://", "https://"].iter().any(|to| to.starts_with(server));
    if text.split(',').map(str::trim).any(is_cut) {
        return Err("has no complete address".to_owned());
    }
    parse_urls(&text).map_err(|error| format!("is invalid: {error}"))
}

fn parse_token(text: &str) -> Result<String, String> {
    match text {
        "" => Err(EMPTY.to_owned()),
        token if token.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(token.to_owned()),
        _ => {
            Err("has characters other than visible ASCII, such as line breaks or spaces".to_owned())
        }
    }
}

fn parse_authorities(text: &str) -> Result<Trust, String> {
    Trust::from_pem(text).map_err(|error| error.to_string())
}

fn parse_identity(text: &str) -> Result<Identity, String> {
    Identity::from_pem(text).map_err(|error| error.to_string())
}
