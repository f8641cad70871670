//! What `kvs --help` and `kvs --version` print.

use clap::{Arg, Command};

/// The headings of `kvs --help`, with the commands below each.
const GROUPS: [(&str, &[&str]); 9] = [
    ("Run a node", &["start", "stop", "restart", "reload", "status", "run"]),
    (
        "Read and write keys",
        &[
            "get", "put", "edit", "delete", "cp", "mv", "ls", "tree", "grep", "du", "stat",
            "watch", "ui",
        ],
    ),
    ("Deploy configuration", &["plan", "apply", "deployment", "instances"]),
    (
        "Prevent and undo mistakes",
        &["schema", "history", "diff", "restore", "rollback", "retention", "conflicts", "erase"],
    ),
    ("Pass keys to programs", &["env", "render"]),
    (
        "Control access",
        &[
            "login", "logout", "ca", "user", "group", "token", "chmod", "chown", "explain",
            "quota", "audit",
        ],
    ),
    ("Move and back up data", &["export", "import", "backup"]),
    ("Operate a cluster", &["cluster", "member", "site", "edge", "clock"]),
    ("Set up a machine", &["config", "systemd", "completions", "bench"]),
];

/// Lists the commands below headings. clap has only one heading for all commands, so each group is rendered as the help
/// of a program of its own, and becomes a part of the template.
pub(super) fn with_headings(program: Command) -> Command {
    let names = program.get_subcommands().map(|command| command.get_name().len());
    let width = names.max().unwrap_or_default();
    let summary = |command: &Command| {
        // The padding aligns the descriptions of all groups.
        Command::new(format!("{:width$}", command.get_name()))
            .about(command.get_about().cloned().unwrap_or_default())
            .visible_aliases(command.get_visible_aliases().map(str::to_owned))
    };
    let style = program.get_styles().get_header();
    let groups = GROUPS.map(|(heading, names)| {
        let commands = names.iter().filter_map(|name| program.find_subcommand(name));
        let mut group = Command::new("group")
            .disable_help_subcommand(true)
            .subcommands(commands.map(summary))
            .help_template(format!("{style}{heading}:{style:#}\n{{subcommands}}"));
        group.render_help().ansi().to_string()
    });
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{}\n\
         {style}Options:{style:#}\n{{options}}{{after-help}}",
        groups.join("\n")
    );
    program.help_template(template)
}

/// Lays out the help of a command with each option beside its description. clap does that only for commands without long
/// texts, so the long description becomes a part of the template. A summary omits the options that have a heading.
pub(super) fn compact(command: Command, is_summary: bool) -> Command {
    let long_about = command.get_long_about().filter(|_| !is_summary);
    let about = long_about.or(command.get_about()).cloned().unwrap_or_default();
    let is_omitted = |arg: &Arg| is_summary && arg.get_help_heading().is_some();
    let has_more =
        command.get_arguments().any(is_omitted) || is_summary && command.get_long_about().is_some();
    let more =
        if has_more { "\n\nUse --help for the full description and all options." } else { "" };
    command
        .long_about(None)
        .before_help(about)
        .help_template(format!(
            "{{before-help}}{{usage-heading}} {{usage}}\n\n{{all-args}}{{after-help}}{more}"
        ))
        .mut_args(|arg| {
            let is_hidden = arg.is_hide_set() || is_omitted(&arg);
            arg.long_help(None).hide_short_help(false).hide(is_hidden)
        })
        .mut_subcommands(|command| compact(command, is_summary))
}

/// The version, followed by the profile of a build that is not a release. Scripts read the number as the second word of
/// `kvs --version`.
pub(super) fn version(profile: Option<&str>) -> String {
    let number = env!("CARGO_PKG_VERSION");
    match profile {
        Some(profile) => format!("{number} ({profile} build, not a release)"),
        None => number.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::arguments::program;

    #[test]
    fn every_visible_command_is_below_exactly_one_heading() {
        let program = program();
        let visible = program.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<_> = visible.map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }

    #[test]
    fn the_help_shows_each_heading_with_its_commands() {
        let help = program().render_help().to_string();
        for (heading, names) in GROUPS {
            let lines = help.lines().skip_while(|line| *line != format!("{heading}:")).skip(1);
            let lines = lines.take_while(|line| !line.is_empty());
            // Descriptions that continue on another line are indented further.
            let lines = lines.filter(|line| !line.starts_with("   "));
            let shown: Vec<_> = lines.filter_map(|line| line.split_whitespace().next()).collect();
            assert_eq!(shown, names, "{help}");
        }
        assert!(help.contains("Read a value") && help.contains("--version"), "{help}");
        assert!(!help.contains("\n  conflict "), "{help}");
    }

    #[test]
    fn only_the_version_of_a_release_build_is_a_bare_number() {
        let number = env!("CARGO_PKG_VERSION");
        assert_eq!(version(None), number);
        assert_eq!(version(Some("trial")), format!("{number} (trial build, not a release)"));
    }
}
