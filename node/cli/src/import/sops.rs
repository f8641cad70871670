//! Files that [SOPS](https://getsops.io) has encrypted. Its own program decrypts them, so every kind of key works, and no
//! plain text reaches a disk.

use std::collections::HashMap;
use std::io::{self, Write as _};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, thread};

use kvs_formats::diagnostic::{Diagnostic, Remedy};
use kvs_formats::import::checkout_fault;
use kvs_formats::import::sops::{
    ENCRYPTED, is_ciphertext, is_encrypted, name_with_format, plain_value, restore_strings,
    rounded_numbers,
};
use kvs_system::text;

use super::files::Step;
use crate::difference::looks_secret;

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// What is done with the files of secrets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Secrets {
    /// They are like all other files.
    #[default]
    Ordinary,
    Decrypted,
    /// They must be encrypted, and give no values.
    Skipped,
}

impl Secrets {
    /// What to say if a file that is not decrypted is one of SOPS. Its readers would take `ENC[…]` for their password. It
    /// `may_be_meant` if they can still decrypt it themselves.
    pub(super) fn remark(self, text: &str, may_be_meant: bool) -> Option<Step> {
        let undecrypted =
            Diagnostic::new("it is encrypted with SOPS, and programs get its ciphertext")
                .with_remedy(Remedy::Decrypt);
        is_ciphertext(text).then(|| match self {
            Self::Ordinary if may_be_meant => Step::Note(undecrypted),
            Self::Ordinary => Step::Invalid(undecrypted),
            Self::Decrypted | Self::Skipped => Step::Invalid(
                "it is encrypted with SOPS; to decrypt it, move it into a folder `secrets`".into(),
            ),
        })
    }
}

/// The content of the files that were decrypted, by the hashes of their names and ciphertexts. Stages share files, and each
/// run of `sops` can cost a request to a key service, or a touch of a hardware key.
#[derive(Clone, Default)]
pub(crate) struct Decryptions(Arc<Mutex<HashMap<blake3::Hash, Vec<u8>>>>);

impl Decryptions {
    /// Returns the content of a file.
    pub(super) fn decrypt(&self, name: &str, bytes: &[u8]) -> Result<Vec<u8>, Diagnostic> {
        let text = ciphertext(bytes)?;
        let name = name_with_format(name.rsplit('/').next().unwrap_or(name), &text);
        let hash =
            blake3::Hasher::new().update(name.as_bytes()).update(b"/").update(bytes).finalize();
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(content) = known.get(&hash) {
            return Ok(content.clone());
        }
        let content = match decrypt_text(&name, &text) {
            // If a `.env` file had this mark when it was encrypted, it is a part of the first name.
            Err(reason) if bytes.starts_with(BYTE_ORDER_MARK.as_bytes()) => {
                decrypt_text(&name, &[BYTE_ORDER_MARK, &text].concat()).or(Err(reason))
            }
            result => result,
        }?;
        known.insert(hash, content.clone());
        Ok(content)
    }
}

impl fmt::Debug for Decryptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decryptions").finish_non_exhaustive()
    }
}

/// The file as `sops` wrote it. The line endings of a checkout on Windows would make a `.env` file fail.
fn ciphertext(bytes: &[u8]) -> Result<String, Diagnostic> {
    let text = text::decode(bytes).unwrap_or_default().replace("\r\n", "\n");
    checkout_fault(&text).map_or(Ok(()), Err)?;
    if is_encrypted(&text) && text.matches(ENCRYPTED).count() == 1 {
        return Err("`sops` has encrypted none of its values; check rules such as `encrypted_regex` in .sops.yaml".into());
    }
    is_encrypted(&text).then_some(text).ok_or_else(|| {
        "it is among the secrets, but is not encrypted; run `sops encrypt --in-place` on it, or list it under `ignore` in \
         kvs-apply.yaml if it is no value".into()
    })
}

/// Refuses a file that certainly cannot be decrypted.
pub(super) fn check_without_key(name: &str, bytes: &[u8]) -> Result<(), Diagnostic> {
    let text = ciphertext(bytes)?;
    let Some(place) = plain_value(&name_with_format(name, &text), &text) else { return Ok(()) };
    Err(format!(
        "{place}: the value is not encrypted, as if it was added by hand; remove it, and add it with `sops edit`"
    ).into())
}

/// The notice about numbers whose digits were lost when the file was encrypted.
pub(super) fn rounded(encrypted: &[u8], content: &[u8]) -> Option<Diagnostic> {
    rounded_numbers(&ciphertext(encrypted).ok()?, str::from_utf8(content).ok()?)
}

/// Refuses a variable that SOPS or Kubernetes means otherwise than it would be read, since no plan shows what has become of a
/// password. Neither has comments within a line, and SOPS writes a line break as `\n`.
pub(super) fn check_variables(content: &[u8]) -> Result<(), Diagnostic> {
    let text = text::decode(content).unwrap_or_default();
    let is_ambiguous = |value: &str| [" #", "\t#", "\\n"].iter().any(|sign| value.contains(sign));
    let Some((line, ..)) = unquoted(&text).find(|(.., value)| is_ambiguous(value)) else {
        return Ok(());
    };
    let cause = "` #` and line breaks are ambiguous here; put the value in double quotes, and a comment on a line of its own";
    Err(Diagnostic::new(cause).at_line(line))
}

/// The notice for a `.env` file that is not known to have only secrets. A comment usually has a space after its sign.
pub(super) fn cut_passwords(text: &str, is_marked: bool) -> Option<Diagnostic> {
    let is_cut = |value: &str| {
        let comment = value.split_once(" #").or_else(|| value.split_once("\t#"));
        comment.is_some_and(|(_, rest)| !rest.starts_with(char::is_whitespace))
    };
    let cut =
        unquoted(text).filter(|(_, name, it)| is_cut(it) && (is_marked || looks_secret(name)));
    let lines: Vec<_> = cut.map(|(line, ..)| line).collect();
    let cause = "` #` begins a comment here, but not for Kubernetes or `docker run`; if it is a part of a password, put the \
                 value in double quotes";
    (!lines.is_empty()).then(|| Diagnostic::new(cause).at_lines(lines))
}

/// The line, the name and the value of each variable without quotation marks.
fn unquoted(text: &str) -> impl Iterator<Item = (u64, &str, &str)> {
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim_start().starts_with('#'));
    lines.filter_map(|(line, number)| {
        let (name, value) = line.split_once('=')?;
        (!value.trim_start().starts_with(['"', '\''])).then_some((number, name, value))
    })
}

/// Refuses a line that may be only a password. It would become the name of a key, and names are never hidden.
pub(super) fn check_properties(content: &[u8]) -> Result<(), Diagnostic> {
    let mut continues = false;
    let is_bare = |line: &str| {
        let is_first = !continues;
        if is_first && (line.is_empty() || line.starts_with(['#', '!'])) {
            return false;
        }
        continues = (line.len() - line.trim_end_matches('\\').len()) % 2 == 1;
        is_first && !line.contains(['=', ':'])
    };
    let text = text::decode(content).unwrap_or_default();
    let Some(at) = text.lines().map(str::trim_start).position(is_bare) else { return Ok(()) };
    Err(Diagnostic::new("it has no `=` or `:`; write it as NAME=VALUE").at_line(at as u64 + 1))
}

/// The extension of `name` selects the format. The errors of `sops` can quote values and their hashes, so only its exit code
/// is used, as defined in its `cmd/sops/codes`.
fn decrypt_text(name: &str, ciphertext: &str) -> Result<Vec<u8>, Diagnostic> {
    let Output { status, stdout, .. } = run(name, ciphertext).map_err(|error| {
        format!(
            "cannot run `sops` to decrypt it: {error}; install it, or use `kvs plan --skip-secrets`"
        )
    })?;
    Err(match status.code() {
        Some(0) if matches!(name.rsplit_once('.'), Some((_, "yaml" | "yml"))) => {
            return Ok(restore_strings(ciphertext, &String::from_utf8_lossy(&stdout))?.into_bytes());
        }
        Some(0) => return Ok(stdout),
        Some(128) => "`sops` has no key that decrypts it; provide one, such as with SOPS_AGE_KEY_FILE, or use `kvs plan \
                      --skip-secrets`".into(),
        Some(24 | 25 | 51 | 52) => "it was changed without `sops`, such as by hand or by a merge; take an earlier version \
                                    from Git, and repeat the change with `sops edit`".into(),
        _ => format!("`sops` has failed ({status}); it must be version 3.10 or later, and `sops decrypt FILE` shows its error").into(),
    })
}

fn run(name: &str, input: &str) -> io::Result<Output> {
    let mut command = Command::new("sops");
    command.args(["decrypt", "--filename-override", &format!("./{name}")]);
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let stdin = child.stdin.take();
    thread::scope(|scope| {
        // If the program ends before it has read everything, its exit code says why.
        scope.spawn(|| stdin.map(|mut stdin| stdin.write_all(input.as_bytes())));
        child.wait_with_output()
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    const CIPHER: &str = "ENC[AES256_GCM,data:Yg==,iv:KS==,tag:R+==,type:str]";

    /// A file of each format, with an encrypted field and the given one.
    fn files(name: &str, value: &str, setting: &str, rule: &str) -> [(&'static str, String); 4] {
        let json =
            json!({"A": CIPHER, name: [value, null], "sops": {"mac": CIPHER, setting: rule}});
        let yaml = format!("A: {CIPHER}\n'{name}':\n  B: '{value}'\nsops:\n  mac: {CIPHER}\n");
        let env = format!("# note\nA={CIPHER}\n\n{name}={value}\nsops_mac={CIPHER}\n");
        let ini = format!("; note\nA = {CIPHER}\n[B]\n{name} = {value}\n[sops]\nmac = {CIPHER}\n");
        [
            ("a.json", json.to_string()),
            ("a.yaml", format!("{yaml}  {setting}: '{rule}'\n")),
            ("a.env", format!("{env}sops_{setting}={rule}\n")),
            ("a.ini", format!("{ini}enc = \"\"\"a\n[b]\n\"\"\"\n{setting} = {rule}\n")),
        ]
    }

    #[test]
    fn a_plain_value_is_refused_only_if_the_rule_of_its_file_encrypts_it() {
        for (setting, rule, name, is_refused) in [
            ("version", "3", "a_unencrypted", false),
            ("unencrypted_suffix", "_open", "a_open", false),
            ("unencrypted_suffix", "_open", "a_unencrypted", true),
            ("encrypted_suffix", "_enc", "a_enc", true),
            ("encrypted_suffix", "_enc", "a", false),
            ("encrypted_regex", "^(A|data)$", "data", true),
            ("encrypted_regex", "^(A|data)$", "metadata", false),
            ("unencrypted_regex", "^host", "hosts", false),
            ("unencrypted_regex", "^host", "ghost", true),
            ("unencrypted_regex", "^a|b$", "ax", false),
            ("unencrypted_regex", "(?i)HOST", "host", false),
            ("unencrypted_comment_regex", "note", "a", false),
        ] {
            for (file, text) in files(name, "plum7", setting, rule) {
                assert_eq!(check_without_key(file, text.as_bytes()).is_err(), is_refused, "{text}");
            }
        }
    }

    #[test]
    fn a_property_needs_a_name() {
        let valid = "a=1\\\n  2\n\nb:\nc=\\\\\n! note\\\n";
        assert_eq!(check_properties(valid.as_bytes()), Ok(()));
        let error = check_properties(format!("{valid}plum7").as_bytes()).unwrap_err().to_string();
        assert!(error.starts_with("line 7") && !error.contains("plum7"), "{error}");
    }

    proptest! {
           #[test]
           fn a_file_is_recognised_by_its_mac_and_a_plain_value_is_never_quoted(
               name in "x[a-l_]{0,8}",
               plain in "plum7[a-z0-9=:#é ]{0,12}",
               ending in "\r?\n",
               noise in any::<String>(),
           ) {
               for value in [CIPHER, "", &plain] {
                   for (file, text) in files(&name, value, "version", "3") {
                       let text = text.replace('\n', &ending);
                       let surrounded = [noise.as_str(), &text, &noise].concat();
                       prop_assert!(is_encrypted(&surrounded));
                       prop_assert!(!is_encrypted(&surrounded.replace("mac", "other")));
                       prop_assert!(!is_encrypted(&surrounded.replace("sops", "other")));
                       let extension = file.trim_start_matches('a');
                       prop_assert_eq!(name_with_format("a.enc", &text), format!("a.enc{extension}"));
                       let error = check_without_key(file, text.as_bytes()).err();
                       prop_assert_eq!(error.is_some(), value == plain, "{}", text);
                       let all = format!("{error:?}");
    prop_assert!(!all.contains("plum7"));
                   }
               }
           }
       }
}
