use std::collections::{BTreeMap, BTreeSet};

use clap::CommandFactory as _;
use kvs_testing::releases::{self, Break};

use super::*;

mod reference;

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

/// Lists what `root` lacks of these commands and their options. A command stands for its subcommands, and an option that all
/// its commands have lost needs no list of them.
fn lost(commands: &BTreeMap<String, Vec<String>>, root: &clap::Command) -> BTreeSet<Break> {
    let is_kept = |option: &String| {
        let had_it = commands.iter().filter(|(_, options)| options.contains(option));
        had_it.filter_map(|(words, _)| find(root, words)).any(|command| has_option(command, option))
    };
    let gone =
        |names: Vec<String>| Break { difference: format!("{} is gone", names.join(" ")), names };
    let mut lost = BTreeSet::new();
    for (words, options) in commands {
        let name = format!("kvs {words}").trim_end().to_owned();
        let Some(command) = find(root, words) else {
            let parent = words.rsplit_once(' ').map_or("", |(parent, _)| parent);
            lost.extend(find(root, parent).map(|_| gone(vec![name])));
            continue;
        };
        for option in options.iter().filter(|option| !has_option(command, option)) {
            let owner = is_kept(option).then(|| name.clone());
            lost.insert(gone(owner.into_iter().chain([option.clone()]).collect()));
        }
    }
    lost
}

#[test]
fn the_changelog_names_every_command_and_option_that_is_gone() {
    let mut root = arguments::program();
    root.build();
    let recorded = std::fs::read(releases::last().join("cli.json")).unwrap();
    releases::assert_announced(lost(&serde_json::from_slice(&recorded).unwrap(), &root));
}

#[test]
fn a_lost_command_or_option_is_found_with_its_names() {
    let commands = serde_json::json!({
        "get": ["--raw", "--json", "--old"], "put": ["--json", "--old"], "rm": [], "site": [], "site list": ["--raw"],
    });
    let option = |name: &'static str| clap::Arg::new(name).long(name);
    let root = clap::Command::new("kvs").subcommands([
        clap::Command::new("get").args([option("bytes").alias("raw"), option("json")]),
        clap::Command::new("put"),
        clap::Command::new("delete").alias("rm"),
    ]);
    let lost = lost(&serde_json::from_value(commands).unwrap(), &root);
    let names: Vec<_> = lost.iter().map(|found| found.names.join(", ")).collect();
    assert_eq!(names, ["--old", "kvs put, --json", "kvs site"]);
}
