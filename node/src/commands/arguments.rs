//! Parses the command line: `run` as the default command, `~/` in paths, `-o json`, and hints for misspelt commands.

use std::any::TypeId;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use clap::builder::{OsStringValueParser, TypedValueParser as _};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command, CommandFactory as _, FromArgMatches as _};
use kvs_config::PathError;
use kvs_system::config::DEFAULT_FILE;

use super::{Cli, help};

pub(super) fn parse(arguments: Vec<OsString>, home: Option<&Path>) -> Result<Cli, clap::Error> {
    let arguments = with_run(arguments);
    let mut program = expand_paths(program(), home);
    let command = arguments.get(1).cloned().unwrap_or_default();
    let matches = program.try_get_matches_from_mut(arguments);
    let mut matches = matches.map_err(|error| suggest_command(error, &command, &program))?;
    Cli::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut program))
}

/// All commands with their options.
pub(super) fn program() -> Command {
    help::with_headings(add_output_format(Cli::command()))
}

/// Inserts `run` before a configuration file, `run config.yaml` if there are no arguments, and replaces `version`.
pub fn with_run(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if let [_program, word] = arguments.as_mut_slice()
        && word == "version"
    {
        *word = OsString::from("--version");
    }
    let first = arguments.get(1).map(Path::new);
    let is_run = first.is_none_or(|first| {
        let is_yaml = first.extension().is_some_and(|end| end == "yaml" || end == "yml");
        is_yaml || first.components().count() > 1 && first.is_file()
    });
    if is_run {
        arguments.resize(arguments.len().max(1), OsString::from("kvs"));
        arguments.insert(1, OsString::from("run"));
    }
    if is_run && arguments.len() == 2 {
        arguments.push(OsString::from(DEFAULT_FILE));
    }
    arguments
}

/// Suggests the command at an edit distance of one. Unlike clap's measure, this counts two swapped letters as one edit:
/// clap suggests `tree` for `gte`.
fn suggest_command(mut error: clap::Error, typed: &OsStr, program: &Command) -> clap::Error {
    let typed = typed.to_string_lossy();
    let names = || program.get_subcommands().map(Command::get_name);
    let is_unknown =
        error.kind() == ErrorKind::InvalidSubcommand && !names().any(|name| name == typed);
    let is_near = |name: &&str| strsim::damerau_levenshtein(&typed, name) == 1;
    if let Some(name) = names().find(is_near).filter(|_| is_unknown) {
        let suggested = ContextValue::Strings(vec![name.to_owned()]);
        error.insert(ContextKind::SuggestedSubcommand, suggested);
    }
    error
}

/// Adds `-o json` to each command with `--json`, as in kubectl. `export` has another `-o`.
fn add_output_format(command: Command) -> Command {
    let command = command.mut_subcommands(add_output_format);
    let has = |matches: fn(&Arg) -> bool| command.get_arguments().any(matches);
    let is_taken = has(|arg| arg.get_short() == Some('o') || arg.get_long() == Some("output"));
    if is_taken || !has(|arg| arg.get_id() == "json") {
        return command;
    }
    let format = Arg::new("format").short('o').long("output").value_name("FORMAT");
    let format =
        format.value_parser(["text", "json"]).help("Output format; json is the same as --json");
    command.mut_arg("json", |json| json.default_value_if("format", "json", "true")).arg(format)
}

/// Replaces `~/` in all paths among the arguments. A shell does so only where `~` begins an argument, and not in
/// `--ca=~/ca.pem`.
fn expand_paths(command: Command, home: Option<&Path>) -> Command {
    let expand_path = |arg: Arg| {
        if arg.get_value_parser().type_id() != TypeId::of::<PathBuf>() {
            return arg;
        }
        let home = home.map(Path::to_owned);
        arg.value_parser(
            OsStringValueParser::new().try_map(move |text| expand(text, home.as_deref())),
        )
    };
    command.mut_args(expand_path).mut_subcommands(|command| expand_paths(command, home))
}

/// Refuses other forms that shells replace, such as `$HOME`, unless the path exists or a file can be created there.
fn expand(text: OsString, home: Option<&Path>) -> Result<PathBuf, PathError> {
    let literal = PathBuf::from(text);
    if literal.symlink_metadata().is_ok() {
        return Ok(literal);
    }
    let is_folder = |path: &Path| path.as_os_str().is_empty() || path.is_dir();
    match kvs_config::expand(&literal, home) {
        Err(_) if literal.parent().is_some_and(is_folder) => Ok(literal),
        expanded => Ok(expanded?.unwrap_or(literal)),
    }
}

#[cfg(test)]
mod tests {
    use clap::{FromArgMatches as _, Parser, Subcommand};

    use super::*;

    fn with<const N: usize>(arguments: [&str; N]) -> Vec<OsString> {
        with_run(arguments.map(OsString::from).to_vec())
    }

    #[test]
    fn run_is_the_default_command() {
        assert_eq!(with(["kvs"]), ["kvs", "run", "config.yaml"]);
        assert_eq!(with(["kvs", "node1.yaml"]), ["kvs", "run", "node1.yaml"]);
        assert_eq!(
            with(["kvs", "a/b.yml", "--port", "0"]),
            ["kvs", "run", "a/b.yml", "--port", "0"]
        );
        assert_eq!(with(["kvs", "status"]), ["kvs", "status"]);
        assert_eq!(with(["kvs", "--help"]), ["kvs", "--help"]);
    }

    #[test]
    fn the_nearest_command_is_suggested_for_a_misspelt_one() {
        for (typed, suggested) in [("gte", "get"), ("delte", "delete"), ("exprot", "export")] {
            let error = parse(["kvs", typed].map(OsString::from).to_vec(), None).unwrap_err();
            assert!(error.to_string().contains(&format!("'{suggested}'")), "{typed}: {error}");
        }
    }

    #[derive(Debug, Parser)]
    struct Program {
        #[arg(long)]
        ca: Option<PathBuf>,
        #[command(subcommand)]
        command: Option<Action>,
    }

    #[derive(Debug, Subcommand)]
    enum Action {
        Send {
            files: Vec<PathBuf>,
            #[arg(long)]
            text: Option<String>,
        },
    }

    fn parse_program<const N: usize>(arguments: [&str; N]) -> Result<Program, clap::Error> {
        let command = expand_paths(Program::command(), Some(Path::new("/home/me")));
        let mut matches = command.try_get_matches_from(["program"].into_iter().chain(arguments))?;
        Program::from_arg_matches_mut(&mut matches)
    }

    #[test]
    fn a_tilde_is_the_home_folder_in_paths_and_not_in_text() {
        let program = parse_program(["--ca=~/ca.pem", "send", "~/a", "b", "--text=~/c"]).unwrap();
        assert_eq!(program.ca.unwrap(), Path::new("/home/me/ca.pem"));
        let Some(Action::Send { files, text }) = program.command else { panic!("no command") };
        assert_eq!(files, [Path::new("/home/me/a"), Path::new("b")]);
        assert_eq!(text.as_deref(), Some("~/c"));
    }

    #[test]
    fn a_path_below_a_variable_is_refused_and_a_new_file_may_have_any_name() {
        let refused = parse_program(["--ca=$HOME/ca.pem"]).unwrap_err().to_string();
        assert!(refused.contains("$HOME") && refused.contains("--ca"), "{refused}");
        assert_eq!(parse_program(["--ca=a$b.pem"]).unwrap().ca.unwrap(), Path::new("a$b.pem"));
    }
}
