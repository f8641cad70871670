//! Files that [SOPS](https://getsops.io) has encrypted. Its own program decrypts them, so every kind of key works, and no
//! plain text reaches a disk.

use std::io::{self, Write as _};
use std::process::{Command, Output, Stdio};
use std::thread;

use kvs_formats::import::{Step, check_checkout};
use kvs_system::text;

/// The beginning of each encrypted value.
const ENCRYPTED: &str = "ENC[AES256_GCM,";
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
    /// What to say if a file that is not decrypted is one of SOPS. Its readers would take `ENC[…]` for their password.
    pub(super) fn remark(self, text: &str) -> Option<Step> {
        is_encrypted(text).then(|| match self {
            Self::Ordinary => Step::Note(
                "it is encrypted with SOPS, and programs get its ciphertext; `kvs apply` decrypts the files of a folder \
                 `secrets` if kvs-apply.yaml has `read: {sops: true}`".to_owned(),
            ),
            Self::Decrypted | Self::Skipped => Step::Invalid("it is encrypted with SOPS; to decrypt it, move it into a folder `secrets`".to_owned()),
        })
    }
}

/// Each of the formats has a section `sops` with an encrypted `mac`.
fn is_encrypted(text: &str) -> bool {
    let mut names = text.match_indices(ENCRYPTED).filter_map(|(at, _)| text.get(..at));
    names.any(|before| {
        before.trim_end_matches([' ', '\r', '\n', '"', '\'', ':', '=']).ends_with("mac")
    }) && text.contains("sops")
}

/// The file as `sops` wrote it. The line endings of a checkout on Windows would make a `.env` file fail.
pub(super) fn ciphertext(bytes: &[u8]) -> Result<String, String> {
    let text = text::decode(bytes).unwrap_or_default().replace("\r\n", "\n");
    check_checkout(&text)?;
    if is_encrypted(&text) && text.matches(ENCRYPTED).count() == 1 {
        return Err("`sops` has encrypted none of its values; check rules such as `encrypted_regex` in .sops.yaml".to_owned());
    }
    is_encrypted(&text).then_some(text).ok_or_else(|| {
        "it is among the secrets, but is not encrypted; run `sops encrypt --in-place` on it, or list it under `ignore` in \
         kvs-apply.yaml if it is no value".to_owned()
    })
}

/// Returns the content of a file.
pub(super) fn decrypt(name: &str, bytes: &[u8]) -> Result<Vec<u8>, String> {
    let text = ciphertext(bytes)?;
    match decrypt_text(name, &text) {
        // If a `.env` file had this mark when it was encrypted, it is a part of the first name.
        Err(reason) if bytes.starts_with(BYTE_ORDER_MARK.as_bytes()) => {
            decrypt_text(name, &[BYTE_ORDER_MARK, &text].concat()).or(Err(reason))
        }
        result => result,
    }
}

/// Refuses a variable that SOPS means otherwise than it would be read, since no plan shows what has become of a password.
/// SOPS has no comments within a line, and writes a line break as `\n`.
pub(super) fn check_variables(content: &[u8]) -> Result<(), String> {
    let is_ambiguous = |line: &str| {
        let value =
            line.split_once('=').filter(|_| !line.starts_with('#')).map_or("", |(_, value)| value);
        !value.trim_start().starts_with(['"', '\''])
            && [" #", "\t#", "\\n"].iter().any(|sign| value.contains(sign))
    };
    String::from_utf8_lossy(content).lines().position(is_ambiguous).map_or(Ok(()), |at| {
Err(format!("line {}: ` #` and line breaks are ambiguous here; put the value in double quotes with `sops edit`", at + 1))
})
}

/// The extension of `name` selects the format. The errors of `sops` can quote values and their hashes, so only its exit code
/// is used, as defined in its `cmd/sops/codes`.
fn decrypt_text(name: &str, ciphertext: &str) -> Result<Vec<u8>, String> {
    let Output { status, stdout, .. } = run(name, ciphertext).map_err(|error| {
        format!(
            "cannot run `sops` to decrypt it: {error}; install it, or use `kvs plan --skip-secrets`"
        )
    })?;
    Err(match status.code() {
        Some(0) => return Ok(stdout),
        Some(128) => "`sops` has no key that decrypts it; provide one, such as with SOPS_AGE_KEY_FILE, or use `kvs plan \
                      --skip-secrets`".to_owned(),
        Some(24 | 25 | 51 | 52) => "it was changed without `sops`, such as by hand or by a merge; take an earlier version \
                                    from Git, and repeat the change with `sops edit`".to_owned(),
        _ => format!("`sops` has failed ({status}); it must be version 3.10 or later, and `sops decrypt FILE` shows its error"),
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
