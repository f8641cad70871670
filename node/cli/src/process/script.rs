//! The commands of `--exec` and `--check`. A shell gets one as the user wrote it, and values are never part of it.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::iter::Peekable;
use std::path::Path;
use std::process::Command;
use std::str::Chars;

use crate::Failure;

const SHELL: &str = "/bin/sh";
/// Characters that have a meaning to a shell unless they are quoted.
const SPECIAL: &str = "|&;<>()*?[#~\n";

#[derive(Clone, Debug)]
pub(crate) struct Script {
    option: &'static str,
    text: String,
    /// The program and its arguments, if this system has no shell.
    words: Option<Vec<Word>>,
}

type Word = Vec<Part>;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Character(char),
    Variable(String),
}

impl Script {
    /// Fails if there is no shell, as in many images, and the text is more than a program with its arguments. Those
    /// may have the `variables`, also with a number such as `_1`.
    pub(crate) fn new(
        option: &'static str,
        text: &str,
        variables: &[&str],
    ) -> Result<Self, Failure> {
        let needs_shell = || {
            Failure::new(format!(
                "there is no {SHELL}, so the command of {option} can only be a program with arguments, which may have \
                 quotation marks, ${}: {text}",
                variables.join(" and $")
            ))
        };
        let words =
            (!Path::new(SHELL).exists()).then(|| split(text, variables).ok_or_else(needs_shell));
        Ok(Self { option, text: text.to_owned(), words: words.transpose()? })
    }

    pub(crate) fn command(&self, variables: &BTreeMap<String, impl AsRef<OsStr>>) -> Command {
        let words: Vec<OsString> = match &self.words {
            None => vec![SHELL.into(), "-c".into(), self.text.as_str().into()],
            Some(words) => words.iter().map(|word| expand(word, variables)).collect(),
        };
        let mut words = words.into_iter();
        let mut command = Command::new(words.next().unwrap_or_default());
        command.args(words).envs(variables);
        command
    }

    /// A message that says what has happened to the command.
    pub(crate) fn describe(&self, event: &str) -> String {
        format!("the command of {} {event}: {}", self.option, self.text)
    }
}

fn expand(word: &[Part], variables: &BTreeMap<String, impl AsRef<OsStr>>) -> OsString {
    let mut expanded = OsString::new();
    for part in word {
        match part {
            Part::Character(character) => expanded.push(character.encode_utf8(&mut [0; 4])),
            Part::Variable(name) => {
                expanded.extend(variables.get(name).map(AsRef::<OsStr>::as_ref));
            }
        }
    }
    expanded
}

/// Splits a text into words as a shell does. `None` if it has other syntax than quotation marks and the `variables`.
fn split(text: &str, variables: &[&str]) -> Option<Vec<Word>> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<Word>, None);
    let mut characters = text.trim_end_matches('\n').chars().peekable();
    while let Some(character) = characters.next() {
        if quote.is_none() && matches!(character, ' ' | '\t') {
            words.extend(word.take());
            continue;
        }
        let word = word.get_or_insert_default();
        match (quote, character) {
            (None, '\'' | '"') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            (None | Some('"'), '$') => {
                word.push(Part::Variable(variable(&mut characters, variables)?));
            }
            (None | Some('"'), '\\' | '`') => return None,
            (None, _) if SPECIAL.contains(character) => return None,
            _ => word.push(Part::Character(character)),
        }
    }
    words.extend(word);
    (quote.is_none() && !words.is_empty()).then_some(words)
}

/// Reads the name after a dollar sign.
fn variable(characters: &mut Peekable<Chars<'_>>, known: &[&str]) -> Option<String> {
    let has_braces = characters.next_if_eq(&'{').is_some();
    let is_of_name = |character: &char| character.is_ascii_alphanumeric() || *character == '_';
    let name: String = std::iter::from_fn(|| characters.next_if(is_of_name)).collect();
    let is_complete = !has_braces || characters.next() == Some('}');
    let unnumbered =
        name.trim_end_matches(|character: char| character.is_ascii_digit() || character == '_');
    (is_complete && known.contains(&unnumbered)).then_some(name)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const FILE: &str = "KVS_FILE";

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn words_are_those_that_a_shell_finds(
            text in r#"a( {0,2}([b=é/-]|'[ b"$|\\]{0,3}'|"[ b'|]{0,3}"|\$\{KVS_FILE\}|"\$KVS_FILE/")){0,6}"#,
        ) {
            let paths = BTreeMap::from([(FILE.to_owned(), "/c")]);
            let mut shell = Command::new(SHELL);
            let printed = shell.args(["-c", &format!("printf '%s\\n' {text}")]).envs(&paths).output();
            let printed = String::from_utf8(printed.unwrap().stdout).unwrap();
            let words: Vec<_> = split(&text, &[FILE]).unwrap().iter().map(|word| expand(word, &paths)).collect();
            prop_assert_eq!(words, printed.lines().collect::<Vec<_>>());
        }
    }

    #[test]
    fn other_syntax_needs_a_shell() {
        for text in
            ["", "a; b", "a\nb", "a > b", "a $HOME", "a ${KVS_FILE", "a 'b", "a \"`b`\"", "a *"]
        {
            assert_eq!(split(text, &[FILE]), None, "{text}");
        }
    }
}
