//! The YAML of the file.

use serde_json::{Map, Value};
use serde_saphyr::DuplicateKeyPolicy;

use super::secret::{self, Secret, SigningKey};
use super::{CLUSTER_FILE_FORMAT, ClusterFile, Invitation, MAX_SECRETS};

const MAX_KEY_ID: usize = 64;

/// Why a text is not a cluster file. No message contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// It is not YAML, or has a duplicate field.
    #[error("line {line} is invalid: expected is YAML without duplicate fields")]
    Malformed {
        /// Counted from 1.
        line: u64,
    },
    /// It is YAML, but not a mapping.
    #[error("this is not a cluster file; `kvs cluster new` creates one")]
    NotNames,
    /// The format is that of a later release.
    #[error(
        "its format is {found}, but this release reads only formats up to {CLUSTER_FILE_FORMAT}"
    )]
    Newer {
        /// The format of the file.
        found: u64,
    },
    /// A required field is missing.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// The format does not have this field.
    #[error("there is no field {0} in a cluster file")]
    Unknown(String),
    /// The value of a field is invalid.
    #[error("{field} {reason}")]
    Field {
        /// The name of the field.
        field: String,
        /// What is wrong and what is allowed.
        reason: String,
    },
}

impl Invitation {
    /// Parses an invitation or a plain cluster file, as [`ClusterFile::parse`] does.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let mut fields = Fields::of(text)?;
        check_format(&fields.take("format")?)?;
        let cluster = fields.text("cluster")?;
        let cluster = cluster.parse().map_err(|_why| wrong("cluster", "is not a UUID"))?;
        let secrets = read_secrets("secrets", "secret", fields.take("secrets")?)?;
        let authorities = fields.map.remove("authorities");
        let authorities = authorities
            .map_or(Ok(Vec::new()), |list| read_secrets("authorities", "authority", list))?;
        let signing_key = read_signing_key(fields.take("signing_key")?)?;
        let mut addresses = |name| {
            let list = fields.map.remove(name).map_or(Ok(Vec::new()), serde_json::from_value);
            list.map_err(|_why| wrong(name, "must be a list of addresses"))
        };
        let (seed_nodes, links) = (addresses("seed_nodes")?, addresses("links")?);
        let site = fields.map.remove("site").map(serde_json::from_value).transpose();
        let site = site.map_err(|_why| wrong("site", "must be the name of a site"))?;
        fields.end()?;
        let file = ClusterFile { cluster, secrets, signing_key, authorities };
        Ok(Self { file, seed_nodes, site, links })
    }

    /// The text of the file, for [`Self::parse`].
    pub fn to_text(&self) -> String {
        let (file, seeds) = (self.file.to_text(), Value::from(self.seed_nodes.as_slice()));
        let links = Value::from(self.links.as_slice());
        let site = self.site.as_ref().map(|site| format!("site: \"{site}\"\nlinks: {links}\n"));
        let site = site.unwrap_or_default();
        format!(
            "{file}# Members to join through, for `kvs cluster join`.\nseed_nodes: {seeds}\n{site}"
        )
    }
}

impl ClusterFile {
    /// Parses the text of a cluster file.
    ///
    /// # Errors
    ///
    /// The text is not a cluster file, has a later format, or an invalid field.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        Invitation::parse(text).map(|invitation| invitation.file)
    }

    /// The text of the file, for [`Self::parse`].
    pub fn to_text(&self) -> String {
        let line = |secret: &Secret| format!("- \"{}\"\n", secret::encode(secret.bytes()));
        let secrets: String = self.secrets.iter().map(line).collect();
        let mut authorities: String = self.authorities.iter().map(line).collect();
        if !authorities.is_empty() {
            let heading =
                "# The keys of the CAs that clients trust. The first one signs.\nauthorities:\n";
            authorities.insert_str(0, heading);
        }
        format!(
            "\
# The secret of a KVS cluster. Anyone who has this file can read and write all data of the cluster.
# Copy it only to the nodes of the cluster, with mode 0600.
format: {CLUSTER_FILE_FORMAT}
cluster: {cluster}
# Nodes use the first secret and accept all of them. `kvs cluster rotate` replaces one without downtime.
secrets:
{secrets}# The first key that signs tokens.
signing_key:
  id: \"{id}\"
  seed: \"{seed}\"
{authorities}",
            cluster = self.cluster,
            id = self.signing_key.id(),
            seed = secret::encode(self.signing_key.seed()),
        )
    }
}

fn check_format(format: &Value) -> Result<(), ParseError> {
    match format.as_u64() {
        Some(CLUSTER_FILE_FORMAT) => Ok(()),
        Some(found) if found > CLUSTER_FILE_FORMAT => Err(ParseError::Newer { found }),
        _ => Err(wrong("format", &format!("must be {CLUSTER_FILE_FORMAT}"))),
    }
}

fn read_secrets(field: &str, entry: &str, list: Value) -> Result<Vec<Secret>, ParseError> {
    let Value::Array(list) = list else {
        return Err(wrong(field, "must be a list, one secret a line after a dash"));
    };
    if !(1..=MAX_SECRETS).contains(&list.len()) {
        let reason = format!("has {} entries; 1 to {MAX_SECRETS} are allowed", list.len());
        return Err(wrong(field, &reason));
    }
    let mut secrets = Vec::new();
    for (at, value) in list.into_iter().enumerate() {
        let name = format!("{entry} {}", at + 1);
        let secret = Secret::new(read_bytes(&name, &value)?);
        if secrets.contains(&secret) {
            return Err(wrong(&name, "is a duplicate"));
        }
        secrets.push(secret);
    }
    Ok(secrets)
}

fn read_signing_key(value: Value) -> Result<SigningKey, ParseError> {
    let Value::Object(map) = value else {
        return Err(wrong("signing_key", "must have an id and a seed below it"));
    };
    let mut fields = Fields { map, prefix: "signing_key." };
    let id = fields.text("id")?;
    let seed = read_bytes("signing_key.seed", &fields.take("seed")?)?;
    fields.end()?;
    let is_valid =
        (1..=MAX_KEY_ID).contains(&id.len()) && id.bytes().all(|b| b.is_ascii_alphanumeric());
    if !is_valid {
        let reason = format!("must be 1 to {MAX_KEY_ID} letters and digits");
        return Err(wrong("signing_key.id", &reason));
    }
    Ok(SigningKey::with_id(id, seed))
}

fn read_bytes(name: &str, value: &Value) -> Result<[u8; 32], ParseError> {
    let text = value.as_str().ok_or_else(|| wrong(name, "must be base64 in quotes"))?;
    secret::decode(text).map_err(|reason| wrong(name, &reason))
}

fn wrong(field: &str, reason: &str) -> ParseError {
    ParseError::Field { field: field.to_owned(), reason: reason.to_owned() }
}

/// The fields of a mapping, which are removed as they are parsed.
struct Fields {
    map: Map<String, Value>,
    /// The prefix of the names in messages.
    prefix: &'static str,
}

impl Fields {
    fn of(text: &str) -> Result<Self, ParseError> {
        // The messages of the parser can contain secrets, so only its line number is used.
        let options = serde_saphyr::options! {
            duplicate_keys: DuplicateKeyPolicy::Error,
            with_snippet: false,
        };
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        match serde_saphyr::from_str_with_options(text, options) {
            Ok(Value::Object(map)) => Ok(Self { map, prefix: "" }),
            Ok(_) => Err(ParseError::NotNames),
            Err(error) => {
                let line = error.location().map_or(1, |location| location.line());
                Err(ParseError::Malformed { line })
            }
        }
    }

    fn take(&mut self, name: &'static str) -> Result<Value, ParseError> {
        self.map.remove(name).ok_or(ParseError::Missing(name))
    }

    fn text(&mut self, name: &'static str) -> Result<String, ParseError> {
        match self.take(name)? {
            Value::String(text) => Ok(text),
            _ => Err(wrong(&format!("{}{name}", self.prefix), "must be text in quotes")),
        }
    }

    fn end(self) -> Result<(), ParseError> {
        match self.map.into_iter().next() {
            None => Ok(()),
            Some((name, _)) => Err(ParseError::Unknown(format!("{}{name}", self.prefix))),
        }
    }
}
