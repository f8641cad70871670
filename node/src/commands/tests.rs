use std::collections::BTreeMap;

use clap::CommandFactory as _;

use super::*;

mod reference;

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");

#[test]
fn the_command_line_is_consistent() {
    Cli::command().debug_assert();
}

#[test]
fn every_command_has_an_example() {
    for command in Cli::command().get_subcommands_mut() {
        let help = command.render_long_help().to_string();
        assert!(help.contains("kvs "), "{}: {help}", command.get_name());
        assert!(help.contains("Example"), "{}: {help}", command.get_name());
    }
}

#[test]
fn every_setting_is_an_option_of_run() {
    let arguments = ["kvs", "run", "--port", "7", "--limits.value-size", "2MiB"];
    let cli = Cli::try_parse_from(arguments).unwrap();
    let Command::Run(run) = cli.command else { panic!("{cli:?}") };
    let flags = format!("{run:?}");
    assert!(flags.contains(r#"("port", "7")"#), "{flags}");
    assert!(flags.contains(r#"("limits.value_size", "2MiB")"#), "{flags}");
}

/// Finds a command by its words, which may be aliases.
fn find<'a>(root: &'a clap::Command, words: &str) -> Option<&'a clap::Command> {
    words.split_whitespace().try_fold(root, |command, word| command.find_subcommand(word))
}

fn has_option(command: &clap::Command, option: &str) -> bool {
    command.get_arguments().any(|argument| {
        let long = argument.get_long_and_visible_aliases().unwrap_or_default();
        let hidden = argument.get_all_aliases().unwrap_or_default();
        let short = argument.get_short_and_visible_aliases().unwrap_or_default();
        long.into_iter().chain(hidden).any(|name| option.strip_prefix("--") == Some(name))
            || short.into_iter().any(|letter| option == format!("-{letter}"))
    })
}

#[test]
fn every_command_and_option_of_every_release_still_exists() {
    let mut root = arguments::program();
    root.build();
    let mut releases = 0;
    for folder in std::fs::read_dir(RELEASED).unwrap() {
        let file = folder.unwrap().path().join("cli.json");
        let Ok(text) = std::fs::read_to_string(&file) else { continue };
        let commands: BTreeMap<String, Vec<String>> = serde_json::from_str(&text).unwrap();
        for (words, options) in commands {
            let command = find(&root, &words).unwrap_or_else(|| panic!("no `kvs {words}`"));
            for option in options {
                assert!(has_option(command, &option), "no `kvs {words} {option}`");
            }
        }
        releases += 1;
    }
    assert!(releases > 0, "{RELEASED} has none");
}
