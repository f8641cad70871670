//! The advice that differs between an import, a deployment by a command, and a `KvsConfigMap`.

use super::Audience;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remedy {
    /// A document needs a key.
    Key,
    /// With the rule, such as `_a=a`.
    Rename(String),
    /// With a column as an example.
    KeyColumn(String),
    Decimal,
    AmbiguousDecimal,
    Parse,
    /// A `.env` file has references to variables.
    Expand,
    /// A file has several documents.
    Select,
    Stage,
    AllowMassDelete,
    AllowWiderAccess,
    /// Another run may succeed.
    Repeat,
    /// A file of SOPS is not decrypted.
    Decrypt,
    /// Advice that has no equivalent for a `KvsConfigMap`, which therefore does not get it.
    OfCommand(String),
}

impl Remedy {
    pub fn of_command(advice: impl Into<String>) -> Self {
        Self::OfCommand(advice.into())
    }

    pub(super) fn advice(&self, audience: Audience) -> Option<String> {
        let either = |command: &str, resource: &str| {
            if audience == Audience::Resource { resource } else { command }.to_owned()
        };
        Some(match self {
            Self::Key => either(
                "name its key with --under KEY, or make keys of its parts with --split",
                "name its key with `as` in kvs-apply.yaml",
            ),
            Self::Rename(rule) => either(
                &format!("use --rename {rule}"),
                &format!("list {rule} under `read.rename` in kvs-apply.yaml"),
            ),
            Self::KeyColumn(name) => either(
                &format!("name the column with the keys, such as --key {name}"),
                &format!(
                    "name the column with the keys, such as {name}, as `read.key` in kvs-apply.yaml"
                ),
            ),
            Self::Decimal => either(
                "to store such cells as numbers, pass --decimal comma or --decimal point",
                "to store such cells as numbers, set `read.decimal` in kvs-apply.yaml to comma or point",
            ),
            Self::AmbiguousDecimal => either(
                "pass --decimal comma if its point separates thousands, or --decimal point if it has a fraction",
                "set `read.decimal` in kvs-apply.yaml to comma if its point separates thousands, or to point if it has a fraction",
            ),
            Self::Parse => {
                either("--parse converts them", "`merge: true` in kvs-apply.yaml converts them")
            }
            Self::Expand if audience == Audience::Import => {
                "write its value instead, unless that is meant".to_owned()
            }
            Self::Expand => {
                "set `read.expand` in kvs-apply.yaml to true to replace it by an earlier variable of the file, or to false to \
                 keep it".to_owned()
            }
            Self::Select if audience == Audience::Import => {
                "import each document from a file of its own".to_owned()
            }
            Self::Select => {
                "choose among the documents of Spring with `select` in kvs-apply.yaml".to_owned()
            }
            Self::Stage => either("name one with --stage", "name one in spec.apply.stage"),
            Self::AllowMassDelete => either(
                "check the folder and the prefix, or add --allow-mass-delete",
                "check the files and the prefix, or set spec.apply.allowMassDelete",
            ),
            Self::AllowWiderAccess => {
                either("then add --allow-wider-access", "then set spec.apply.allowWiderAccess")
            }
            Self::Repeat => either("run the command again", "the operator tries again"),
            Self::Decrypt => either(
                "`kvs apply` decrypts the files of a folder `secrets` if kvs-apply.yaml has `read: {sops: true}`",
                "let Flux or Argo CD decrypt it",
            ),
            Self::OfCommand(_) if audience == Audience::Resource => return None,
            Self::OfCommand(advice) => advice.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each variant names the next one, so a new variant does not compile until it is in the chain.
    fn next(remedy: &Remedy) -> Option<Remedy> {
        Some(match remedy {
            Remedy::Key => Remedy::Rename("_a=a".to_owned()),
            Remedy::Rename(_) => Remedy::KeyColumn("sku".to_owned()),
            Remedy::KeyColumn(_) => Remedy::Decimal,
            Remedy::Decimal => Remedy::AmbiguousDecimal,
            Remedy::AmbiguousDecimal => Remedy::Parse,
            Remedy::Parse => Remedy::Expand,
            Remedy::Expand => Remedy::Select,
            Remedy::Select => Remedy::Stage,
            Remedy::Stage => Remedy::AllowMassDelete,
            Remedy::AllowMassDelete => Remedy::AllowWiderAccess,
            Remedy::AllowWiderAccess => Remedy::Repeat,
            Remedy::Repeat => Remedy::Decrypt,
            Remedy::Decrypt => Remedy::of_command("pass --follow-links"),
            Remedy::OfCommand(_) => return None,
        })
    }

    #[test]
    fn no_remedy_for_a_config_map_names_a_flag_or_what_the_operator_refuses() {
        for remedy in std::iter::successors(Some(Remedy::Key), next) {
            let advice = remedy.advice(Audience::Resource).unwrap_or_default();
            assert!(
                ["--", "sops", "command"].iter().all(|word| !advice.contains(word)),
                "{advice}"
            );
            assert_ne!(remedy.advice(Audience::Import).unwrap(), advice);
        }
    }
}
