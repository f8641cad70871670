//! Decides which values are shown. The manual promises that for keys with the segment `secrets`. The other rules are guesses,
//! which should not grow, but keep the passwords of existing repositories out of logs.
//!
//! The console has the same rules in `secrets.ts`. Both are tested against `node/tests/secret-examples.json`.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use kvs_types::secret::SEGMENT;

/// These count anywhere in a name, as in `PGPASSWORD`. Only a Kubernetes Secret has `stringData`.
const PARTS: &str = "password passwd passphrase secret credential apikey privatekey accesskey \
                     connectionstring stringdata";
/// These count only as whole words, so that `bypass` and `tokenizer` do not.
const WORDS: &str = "pass pwd pw dsn bearer authorization tokens";
/// Keys of these kinds are no secrets, unlike `stripe_key` or `tls.key`.
const OPEN_KEYS: &str = "public pub primary foreign sort partition cache routing";
/// A name that ends with one of these is a setting about a secret, as `token_ttl` is.
const PROPERTIES: &str = "ttl lifetime timeout expiry expiration expires validity interval ms seconds secs minutes \
                          hours days length len size count limit rate budget cost rounds attempts retries \
                          enabled disabled required";
/// A name that begins with one of these is a switch, as `allow_credentials` is.
const SWITCHES: &str = "allow enable disable require use";
/// With one of these, `tokens` is an amount, as in `max_tokens`.
const AMOUNTS: &str =
    "max maximum min minimum num total per used input output prompt completion context budget";

/// Which values a difference shows. Paths, line numbers, sizes and content types are always shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reveal {
    All,
    /// Hides keys and fields whose names look like secrets, and texts that assign to such a name.
    ExceptSecrets,
    Nothing,
}

impl Reveal {
    pub(crate) const fn all_if(is_asked: bool) -> Self {
        if is_asked { Self::All } else { Self::ExceptSecrets }
    }

    /// What is shown of a key or field with this name, and of all below it.
    pub(crate) fn within(self, name: &str) -> Self {
        if self == Self::ExceptSecrets && looks_secret(name) { Self::Nothing } else { self }
    }

    /// What is shown of a text with a line such as `PASSWORD=…`, `postgres://ann:…@host` or the start of a private key.
    pub(super) fn in_line(self, line: &str) -> Self {
        if self != Self::ExceptSecrets {
            return self;
        }
        let mut names = line.split_inclusive(['=', ':']).filter(|part| part.ends_with(['=', ':']));
        let mut hosts = line.split("://").skip(1).filter_map(|url| url.split(['/', ' ']).next());
        // Kubernetes writes variables as `name: DB_PASSWORD`, with the value on another line.
        let has_secret = names.any(looks_secret)
            || line.split_once("name: ").is_some_and(|(_, name)| looks_secret(name))
            || hosts.any(|host| host.split_once('@').is_some_and(|(user, _)| user.contains(':')))
            || line.contains("PRIVATE KEY-----")
            || line.contains("kind: Secret")
            || is_base64(line)
            || has_secret_heading(line)
            || has_secret_without_sign(line);
        if has_secret { Self::Nothing } else { self }
    }
}

/// Whether this is a JSON string in base64, like the data of a Kubernetes Secret that is split into keys. Many words are valid
/// base64 too, so it must have padding, or be longer and encode text.
fn is_base64(json: &str) -> bool {
    let Some(text) = json.trim().strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else {
        return false;
    };
    let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    BASE64_STANDARD
        .decode(text)
        .is_ok_and(|bytes| text.ends_with('=') || bytes.len() > 3 && bytes.iter().all(is_text))
}

/// Whether a line makes other lines secret: a section such as `[secrets]`, or a name or kind within quotation marks.
fn has_secret_heading(line: &str) -> bool {
    let parts = line.split("\\n").map(|part| part.trim_start_matches([' ', '\t', '"']));
    let mut sections = parts.filter_map(|part| part.strip_prefix('[')?.split_once(']'));
    let words = line
        .split(|c: char| !c.is_ascii_alphanumeric() && !"_.-".contains(c))
        .filter(|word| !word.is_empty());
    sections.any(|(name, _)| looks_secret(name))
        || words.clone().zip(words.skip(1)).any(|pair| match pair {
            ("name", name) => looks_secret(name),
            pair => pair == ("kind", "Secret"),
        })
}

/// Whether a line has `<password>…`, `--password …`, or a directive such as `password …` or that of Redis.
fn has_secret_without_sign(line: &str) -> bool {
    let mut elements = line.split('<').skip(1).filter_map(|rest| rest.split_once('>'));
    // A JSON string is more likely a sentence, unless it has the lines of a file.
    let text = if line.contains("\\n") { line.trim_start_matches('"') } else { line };
    let directives = text.split("\\n").filter_map(|line| line.trim().split_once([' ', '\t']));
    let mut directives = directives.filter(|(name, _)| !name.starts_with('"'));
    elements.any(|(tag, _)| looks_secret(tag))
        || line.split([' ', '\t', '"', '\'']).any(is_secret_option)
        || directives.any(|(name, _)| name == "requirepass" || looks_secret(name))
}

/// Whether an argument of a program is an option such as `--password`, whose value is the next argument.
pub(super) fn is_secret_option(argument: &str) -> bool {
    argument.starts_with('-') && !argument.contains('=') && looks_secret(argument)
}

/// Whether a key, field or variable is named like a secret, such as `db/password`, `apiKey` or `GITHUB_TOKEN`.
pub fn looks_secret(name: &str) -> bool {
    name.split('/').filter(|segment| mentions_secret(&words(segment))).any(|segment| {
        // The part of a line before a sign can have several names, of which only some are settings.
        let names = segment.split(|c: char| !c.is_ascii_alphanumeric() && !"_.-".contains(c));
        let others: Vec<_> = names.map(words).filter(|it| !is_setting(it)).flatten().collect();
        mentions_secret(&others)
    })
}

fn mentions_secret(words: &[String]) -> bool {
    let letters = words.concat().replace("secretar", "");
    PARTS.split(' ').any(|part| letters.contains(part))
        || words.iter().any(|word| is_in(WORDS, word) || word.ends_with("token"))
        || matches!(words, [.., kind, last] if last == "key" && !is_in(OPEN_KEYS, kind))
}

/// Whether these words name a number or a switch, whatever secret they mention.
fn is_setting(words: &[String]) -> bool {
    let [first, .., last] = words else { return false };
    let has = |list| words.iter().any(|word| is_in(list, word));
    !has(SEGMENT)
        && (is_in(PROPERTIES, last) || is_in(SWITCHES, first) || has("tokens") && has(AMOUNTS))
}

fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

/// Whether any rule can apply to a text, apart from base64 within a document. This is much faster than the rules, which
/// matters for an export of all keys.
pub(super) fn is_suspect(text: &[u8]) -> bool {
    let letters: String = text
        .iter()
        .filter(|byte| byte.is_ascii_alphabetic())
        .map(|byte| char::from(byte.to_ascii_lowercase()))
        .collect();
    let mut parts = PARTS.split(' ').chain(WORDS.split(' ')).chain(["key", "token"]);
    text.contains(&b'@')
        || text.contains(&b'\\')
        || parts.any(|part| letters.contains(part))
        || str::from_utf8(text).is_ok_and(is_base64)
}

/// The words of a name in any common style, in lower case.
fn words(name: &str) -> Vec<String> {
    let (mut spaced, mut previous) = (String::new(), ' ');
    for c in name.chars() {
        if c.is_ascii_uppercase() && previous.is_ascii_lowercase() {
            spaced.push(' ');
        }
        spaced.push(if c.is_ascii_alphabetic() { c.to_ascii_lowercase() } else { ' ' });
        previous = c;
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}
