//! Which access and which settings a restore has brought back, and which not.

use std::path::Path;
use std::time::Duration;

use kvs_cli::format;
use kvs_core::UnixMillis;
use kvs_runtime::backup::{Findings, Replayed};
use kvs_runtime::cluster::STANDALONE_CLUSTER_FILE;
use kvs_runtime::node::edge::load_invitation;

/// More names are only counted.
const MAX_NAMES: usize = 10;
/// The time of an archive without a manifest is an estimate, which may be a little later than its record.
const TOLERANCE: Duration = Duration::from_mins(1);

const NOT_RESTORED: &str = "The configuration file, the files that it names, read-only mode, and the other members and \
    sites are not in a backup. Check the node's settings, such as those for authentication, TLS and backups.";
const UNRECORDED: &str = "The backup has no current record of ended access beside it. Users that were disabled or deleted \
    since the backup are back, and so are removed scopes, wider modes and erased values. Copy the files `ended-*` from \
    the `backup_target` to the backup, and repeat this command before you start the node. If they are lost, end that \
    access again.";

pub(super) struct Report<'a> {
    pub(super) data_dir: &'a Path,
    /// Whether the store has another cluster file than before.
    pub(super) is_new_cluster: bool,
    pub(super) revokes_tokens: bool,
    pub(super) findings: Findings,
    pub(super) replayed: &'a Replayed,
    /// The time of the backup.
    pub(super) created: UnixMillis,
}

impl Report<'_> {
    pub(super) fn lines(&self) -> Vec<String> {
        let Replayed { narrowed, erased, replaced, .. } = self.replayed;
        let access = self.recorded().map_or(UNRECORDED.to_owned(), |at| {
            format!(
                "Access that was ended up to {}, when its record was last written, stays ended, and erased values stay \
                 erased. If the record is a copy, or the nodes could not reach it since, end later access again. Users, \
                 scopes and prefixes that were added since the backup are missing.",
                format::utc(at.0)
            )
        });
        let narrowed = names(narrowed)
            .map(|names| format!("These are deleted, or allow less than in the backup: {names}."));
        let erased = names(erased).map(|names| {
            format!("These keys are absent, since their values in the backup were erased: {names}.")
        });
        let replaced = names(replaced).map(|names| {
            format!(
                "These keys have a later value, since theirs in the backup were erased: {names}."
            )
        });
        let about_access =
            [Some(access), narrowed, erased, replaced, Some(self.tokens()), self.lasting_tokens()];
        let others = [
            self.edges(),
            Some(NOT_RESTORED.to_owned()),
            self.own_invitation(),
            self.unused_file(),
        ];
        about_access.into_iter().chain(others).flatten().collect()
    }

    /// The time of the record, unless it ends before the backup, as after a return to a release that keeps none.
    fn recorded(&self) -> Option<UnixMillis> {
        self.replayed.recorded.filter(|at| at.after(TOLERANCE) >= self.created)
    }

    /// A list for people, with a line for each sentence.
    pub(super) fn text(&self) -> String {
        self.lines().iter().map(|note| "\n- ".to_owned() + &note.replace(". ", ".\n  ")).collect()
    }

    /// All are named, since any of them may have been revoked after the backup.
    fn lasting_tokens(&self) -> Option<String> {
        let all = &self.findings.lasting_tokens;
        let named: Vec<_> = all.iter().map(|(user, id)| format!("{id} of {user}")).collect();
        let may_be_back = self.recorded().is_none() && !self.revokes_tokens && !self.is_new_cluster;
        (!all.is_empty() && may_be_back).then(|| {
            format!(
                "These tokens never expire: {}. If you keep the tokens, repeat `kvs token revoke` for each one that you \
                 had revoked since the backup. Use --user for any that were created after it.",
                named.join(", ")
            )
        })
    }

    fn tokens(&self) -> String {
        let dir = self.data_dir.display();
        if self.revokes_tokens {
            format!(
                "The node revokes all tokens at its first start with `auth_enabled`. It writes a new one to {dir}/root-token."
            )
        } else if self.is_new_cluster {
            "Without the cluster file or accounts.kvs that belongs to the backup, all earlier tokens are invalid. \
             Once the node is ready, create the first one with `kvs token create --root --local CONFIG`."
                .to_owned()
        } else if self.recorded().is_some() {
            "All other tokens stay valid, also those that were created after the backup for its users.".to_owned()
        } else {
            "Existing tokens stay valid, even those that were revoked since the backup. So do the unlisted ones that \
             were created after it with one of its signing keys. To end them, run `kvs token rotate-key --revoke-old` \
             once the node is ready. You can instead repeat this command with --revoke-tokens before you start the \
             node. All clients then need new tokens."
                .to_owned()
        }
    }

    fn edges(&self) -> Option<String> {
        let names = names(&self.findings.edges)?;
        let consequence = if self.is_new_cluster {
            "are locked out, since their invitations and files are invalid. Delete the users of those that you had \
             locked out since the backup. For the others, run `kvs edge invite NAME` or `kvs edge enrolment create`."
        } else if self.recorded().is_some() {
            return None;
        } else {
            "can log in, even if they were locked out since the backup and all tokens are revoked. Disable or delete \
             those again before devices can reach the node. Revoking all tokens locks out only the edges that were \
             invited after the backup, and those that `kvs edge list --release 0.2` shows."
        };
        Some(format!("The edges and enrolments of the backup ({names}) {consequence}"))
    }

    /// The invitation that `kvs edge join` has left in the directory must be that of the restored edge.
    fn own_invitation(&self) -> Option<String> {
        let path = self.data_dir.join("edge.json");
        let (found, path) = (load_invitation(&path).ok(), path.display());
        match (&self.findings.own_edge, found) {
            (Some(name), None) => Some(format!(
                "The backup is of the edge {name}, but lacks its invitation. Unless `edge_file` names a copy of that, run \
                 `kvs edge join` with the output of `kvs edge invite {name}`."
            )),
            (Some(name), Some(other)) if !other.is_unnamed() && other.name != *name => {
                Some(format!(
                    "The backup is of the edge {name}, and {path} is the invitation of {}. Check that this is the right \
                 backup before you start the node.",
                    other.name
                ))
            }
            (None, Some(_)) => Some(format!(
                "{path} is the invitation of an edge, and the backup is not of an edge. Check that this is the right backup \
                 before you start the node."
            )),
            _ => None,
        }
    }

    fn unused_file(&self) -> Option<String> {
        let path = self.data_dir.join(STANDALONE_CLUSTER_FILE);
        self.findings.has_unused_file.then(|| {
            format!(
                "{} is not used, since it does not belong to the restored cluster.",
                path.display()
            )
        })
    }
}

/// Nothing for an empty list.
fn names(all: &[String]) -> Option<String> {
    match all.split_at_checked(MAX_NAMES) {
        Some((named, more @ [_, ..])) => {
            Some(format!("{} and {} more", named.join(", "), more.len()))
        }
        _ => (!all.is_empty()).then(|| all.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings() -> Findings {
        let edges = Vec::new();
        Findings {
            edges,
            own_edge: None,
            lasting_tokens: Vec::new(),
            has_signing_keys: true,
            has_unused_file: false,
        }
    }

    const CREATED: UnixMillis = UnixMillis(1_000_000);

    fn report(is_new_cluster: bool, findings: Findings, replayed: &Replayed) -> Report<'_> {
        let (data_dir, created) = (Path::new("absent"), CREATED);
        Report { data_dir, is_new_cluster, revokes_tokens: false, findings, replayed, created }
    }

    fn text(is_new_cluster: bool, findings: Findings) -> String {
        report(is_new_cluster, findings, &Replayed::default()).lines().join("\n")
    }

    #[test]
    fn edges_are_named_with_their_access_and_a_fleet_is_counted() {
        let edges = || (1..=12).map(|at| format!("e{at}")).collect();
        assert!(!text(true, findings()).contains("enrolments"));
        let apart = text(true, Findings { edges: edges(), ..findings() });
        assert!(apart.contains("e9, e10 and 2 more) are locked out"), "{apart}");
        let same = text(false, Findings { edges: edges(), ..findings() });
        assert!(same.contains("2 more) can log in"), "{same}");
    }

    #[test]
    fn lasting_tokens_are_named_only_if_revoked_ones_may_be_back() {
        for (is_new_cluster, revokes_tokens, recorded, is_named) in [
            (false, false, None, true),
            (false, false, Some(UnixMillis(1)), true),
            (false, false, Some(CREATED), false),
            (true, false, None, false),
            (false, true, None, false),
        ] {
            let lasting_tokens = vec![("till".to_owned(), uuid::Uuid::nil())];
            let replayed = Replayed { recorded, ..Replayed::default() };
            let report =
                report(is_new_cluster, Findings { lasting_tokens, ..findings() }, &replayed);
            let text = Report { revokes_tokens, ..report }.text();
            assert_eq!(text.contains("0000 of till"), is_named, "{text}");
        }
    }

    #[test]
    fn no_line_for_people_is_longer_than_a_short_sentence() {
        for (is_new_cluster, recorded) in [(false, None), (true, Some(CREATED))] {
            let findings = Findings { edges: vec!["e".into()], ..findings() };
            let replayed = Replayed { recorded, ..Replayed::default() };
            let text = report(is_new_cluster, findings, &replayed).text();
            assert!(text.lines().all(|line| line.split_whitespace().count() <= 30), "{text}");
        }
    }

    #[test]
    fn an_edge_learns_that_its_invitation_is_missing() {
        let edge = Findings { own_edge: Some("shop".into()), ..findings() };
        assert!(text(false, edge).contains("`kvs edge invite shop`"));
    }
}
