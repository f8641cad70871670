//! How the readers of `.env` files want a value quoted. They agree on simple values only.

kvs_types::named! {
    /// The program that reads a `.env` file.
    Dialect {
        /// A POSIX shell.
        Sh = "sh",
        /// Docker Compose.
        Compose = "compose",
        /// python-dotenv, which replaces variables by default.
        Python = "python",
        /// The package dotenv of npm.
        Node = "node",
    }
}

impl Dialect {
    /// Quotes a text for this reader alone. `None` if it has no way to read the text.
    pub(super) fn quote(self, text: &str) -> Option<String> {
        match self {
            Self::Sh => Some(format!("'{}'", text.replace('\'', r"'\''"))),
            Self::Compose => Some(format!("\"{}\"", escaped(text).replace('$', r"\$"))),
            Self::Python => {
                // It has no escape for `${`, but a variable without a name yields its default. An empty one keeps
                // versions up to 1.2.2 from taking a last backslash for the escape of the closing mark.
                let end = if text.ends_with('\\') { "${:-}" } else { "" };
                Some(format!("\"{}{end}\"", escaped(text).replace("${", "${:-$}{")))
            }
            Self::Node => for_node(text),
        }
    }
}

/// Quotes a text so that every reader gets it back. `None` if that is impossible.
pub(super) fn quote_for_all(text: &str) -> Option<String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_./:@%+,-".contains(c);
    // Even within single quotes, python-dotenv replaces `${A}` and `\\`, and two readers make a line feed of a carriage
    // return.
    let is_literal = !text.contains(['\'', '\r'])
        && !text.contains("${")
        && !text.contains(r"\\")
        && !text.ends_with('\\');
    if text.chars().all(is_plain) {
        Some(text.to_owned())
    } else if is_literal {
        Some(format!("'{text}'"))
    } else {
        (!text.contains(['"', '\\', '$', '`', '\r'])).then(|| format!("\"{text}\""))
    }
}

/// Quotes a text on which readers disagree as earlier releases did: for Docker Compose, and as far as possible for a shell.
/// `None` if a shell would run a part of it.
pub(super) fn quote_by_default(text: &str) -> Option<String> {
    if !text.contains(['\'', '\r', '\\']) {
        return Some(format!("'{text}'"));
    }
    // A shell does not know `\n`.
    let lines: Vec<_> = text.split('\n').map(|line| escaped(line).replace('$', r"\$")).collect();
    (!text.contains('`')).then(|| format!("\"{}\"", lines.join("\n")))
}

/// A text within double quotes.
fn escaped(text: &str) -> String {
    let text = text.replace('\\', r"\\").replace('"', "\\\"");
    text.replace('\n', r"\n").replace('\r', r"\r")
}

/// It has three kinds of quotation marks, and cannot escape any of them. Its only escapes are `\n` and `\r`, within
/// double quotes.
fn for_node(text: &str) -> Option<String> {
    let fits = |mark: &char| match mark {
        _ if text.contains(*mark) || text.ends_with('\\') => false,
        '"' => !text.contains(r"\n") && !text.contains(r"\r"),
        _ => !text.contains('\r'),
    };
    let mark = ['\'', '"', '`'].into_iter().find(fits)?;
    Some(format!("{mark}{}{mark}", text.replace('\r', r"\r")))
}

/// Whether a shell that reads an assignment could run a command for it, however the value is quoted.
///
/// After an invalid name, the line is a command. Shells also run their prompts, and bash and zsh evaluate what is assigned
/// to their numeric variables.
pub fn is_run_by_shell(name: &str, value: &str) -> bool {
    match name {
        "PROMPT_COMMAND" => true,
        // In the prompts of bash, `\044` is a dollar sign.
        "PS0" | "PS1" | "PS2" | "PS3" | "PS4" | "BASH_ENV" => value.contains(['$', '`', '\\']),
        "PROMPT" | "RPROMPT" => ["$(", "${", "$[", "`"].iter().any(|start| value.contains(start)),
        "BASHPID" | "HISTCMD" | "LINENO" | "MAILCHECK" | "OPTIND" | "RANDOM" | "SECONDS"
        | "SRANDOM" => !value.chars().all(|c| c.is_ascii_digit() || matches!(c, '-' | '.')),
        _ => !is_name(name),
    }
}

pub(super) fn is_name(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}
