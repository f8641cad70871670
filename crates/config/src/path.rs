//! Expands `~/` in paths, and refuses other forms that only a shell expands, such as `$HOME`.

use std::path::{Path, PathBuf};

use crate::{
    backup::BackupTarget,
    error::{ConfigError, Reason},
    load::Effective,
    settings::FIELDS,
    source::Origin,
};

/// Why a path is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// `$HOME`, `${HOME}` or `%APPDATA%`.
    #[error(
        "variables such as {0} are not replaced here: write the path itself, or ~/ for the home folder"
    )]
    Variable(String),
    /// `~somebody`.
    #[error("{0} is not replaced here: write the home folder of that user as a path from /")]
    User(String),
    /// The path is in quotes.
    #[error("the quotes are part of the value: leave them out")]
    Quotes,
    /// The path has a control character.
    #[error("it has a control character")]
    Control,
    /// `~/` without a home folder.
    #[error("~/ is the home folder, and HOME is not set: write the path from /")]
    NoHome,
}

/// Replaces a leading `~/` by the home folder. Returns `None` if the path needs no change.
///
/// # Errors
///
/// The path has another form that only a shell expands, or there is no home folder.
pub fn expand(path: &Path, home: Option<&Path>) -> Result<Option<PathBuf>, PathError> {
    // Configurations are Unicode, so other paths are not from one.
    let Some(text) = path.to_str() else { return Ok(None) };
    if let Some(rest) = text.strip_prefix("~/").or((text == "~").then_some("")) {
        let home = home.ok_or(PathError::NoHome)?;
        check(rest)?;
        // Joining an absolute path would replace the home folder.
        let rest = rest.trim_start_matches('/');
        return Ok(Some(if rest.is_empty() { home.to_owned() } else { home.join(rest) }));
    }
    check(text).map(|()| None)
}

fn check(text: &str) -> Result<(), PathError> {
    let quoted = |quote| text.len() > 1 && text.starts_with(quote) && text.ends_with(quote);
    if quoted('"') || quoted('\'') {
        return Err(PathError::Quotes);
    }
    if text.contains(char::is_control) {
        return Err(PathError::Control);
    }
    if text.starts_with('~') {
        let user = text.split('/').next().unwrap_or_default();
        return Err(PathError::User(user.to_owned()));
    }
    variable(text).map_or(Ok(()), |name| Err(PathError::Variable(name.to_owned())))
}

/// Finds the first variable of a shell or of Windows.
fn variable(text: &str) -> Option<&str> {
    let after = |at: usize| &text[at + 1..];
    let in_shell = |(at, _): (usize, &str)| {
        let rest = after(at);
        let length = match rest.strip_prefix('{') {
            Some(braced) => braced.find('}')? + 2,
            None => name_length(rest),
        };
        (length > 0).then(|| &text[at..=at + length])
    };
    let in_windows = |(at, _): (usize, &str)| {
        let length = name_length(after(at));
        let closed = length > 0 && after(at)[length..].starts_with('%');
        closed.then(|| &text[at..=at + length + 1])
    };
    let shell = text.match_indices('$').find_map(in_shell);
    shell.or_else(|| text.match_indices('%').find_map(in_windows))
}

/// The length of the variable name at the start of a text; 0 if there is none.
fn name_length(text: &str) -> usize {
    let in_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let length = text.find(|c| !in_name(c)).unwrap_or(text.len());
    if text.starts_with(|c: char| c.is_ascii_digit()) { 0 } else { length }
}

impl Effective {
    /// Replaces each path in the settings by the result of `settle`, whose arguments are the name of the setting, its source
    /// and the path.
    ///
    /// # Errors
    ///
    /// `settle` refused a path. The settings are then unchanged.
    pub fn settle_paths(
        &mut self,
        mut settle: impl FnMut(&str, &Origin, &Path) -> Result<PathBuf, PathError>,
    ) -> Result<(), ConfigError> {
        let mut settings = self.settings.clone();
        let mut problems = Vec::new();
        let mut change =
            |name: &str, path: &mut PathBuf| match settle(name, self.origin(name), path) {
                Ok(settled) => *path = settled,
                Err(error) => {
                    let value = path.display().to_string();
                    let why = error.to_string();
                    problems.push(self.problem(name, Reason::AtOdds { value, why }));
                }
            };
        for field in FIELDS {
            (field.change_paths)(&mut settings, &mut |path| change(field.path, path));
        }
        if let Some(target) = &mut settings.backup_target
            && let Ok(BackupTarget::Folder(mut path)) = target.parse()
        {
            change("backup_target", &mut path);
            *target = path.to_string_lossy().into_owned();
        }
        ConfigError::unless_empty(problems)?;
        self.settings = settings;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(text: &str) -> Result<Option<PathBuf>, PathError> {
        expand(Path::new(text), Some(Path::new("/home/me")))
    }

    #[test]
    fn a_leading_tilde_is_the_home_folder() {
        for (text, wanted) in [
            ("~", "/home/me"),
            ("~/", "/home/me"),
            ("~/kvs/data", "/home/me/kvs/data"),
            ("~//etc", "/home/me/etc"),
        ] {
            assert_eq!(expanded(text), Ok(Some(wanted.into())), "{text}");
        }
        assert_eq!(expand(Path::new("~/a"), None), Err(PathError::NoHome));
    }

    #[test]
    fn other_paths_are_not_changed() {
        let plain = [
            "",
            "data",
            "./~/data",
            "/srv/~",
            "/srv/a b",
            "/srv/100%",
            "/srv/50% off/50% on",
            "/srv/a$",
            "/srv/$1",
            "/srv/it's",
            "C:\\data",
            "/srv/ä",
        ];
        for text in plain {
            assert_eq!(expanded(text), Ok(None), "{text}");
        }
    }

    #[test]
    fn other_forms_of_shells_are_refused() {
        for (text, name) in [
            ("$HOME/kvs", "$HOME"),
            ("/srv/${HOST}/kvs", "${HOST}"),
            ("${HOME:-/root}/kvs", "${HOME:-/root}"),
            ("~/$USER", "$USER"),
            ("%APPDATA%\\kvs", "%APPDATA%"),
        ] {
            assert_eq!(expanded(text), Err(PathError::Variable(name.into())), "{text}");
        }
        assert_eq!(expanded("~kvs/data"), Err(PathError::User("~kvs".into())));
        assert_eq!(expanded("\"/srv/kvs\""), Err(PathError::Quotes));
        assert_eq!(expanded("/srv/kvs\r"), Err(PathError::Control));
    }

    #[test]
    fn all_paths_in_the_settings_are_replaced() {
        let mut effective = Effective::default();
        let settings = &mut effective.settings;
        settings.backup_target = Some("backups".into());
        settings.oidc = serde_json::from_str(
            r#"[{"issuer": "i", "audience": "a", "prefix": "", "ca_file": "ca.pem"}]"#,
        )
        .unwrap();
        let mut names = Vec::new();
        let all_set = |path: &str, _: &Origin, given: &Path| {
            names.push(path.to_owned());
            Ok(Path::new("/x").join(given))
        };
        effective.settle_paths(all_set).unwrap();
        assert_eq!(
            names,
            ["data_dir", "oidc", "kubernetes.ca_file", "kubernetes.token_file", "backup_target"]
        );
        assert_eq!(effective.settings.backup_target.as_deref(), Some("/x/backups"));
        assert_eq!(effective.settings.oidc[0].ca_file.as_deref(), Some(Path::new("/x/ca.pem")));

        let refuse = |_: &str, _: &Origin, _: &Path| Err(PathError::Control);
        let (before, refused) = (effective.clone(), effective.settle_paths(refuse).unwrap_err());
        assert_eq!((refused.problems().len(), effective), (5, before));
    }
}
