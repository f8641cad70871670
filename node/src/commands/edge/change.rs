//! What `kvs edge join` checks if the store is or was an edge already, and gets another name or hub.

use kvs_cli::format::counted;
use kvs_cli::{CommandResult, Failure, output};
use kvs_config::Settings;
use kvs_edge::invitation::Invitation;
use kvs_edge::is_within;
use kvs_edge::status::{Direction, EdgeStatus};
use kvs_runtime::node::edge::device_name;

pub(super) struct Change<'a> {
    /// The file in use, or else that of the last join, which stays when the edge leaves.
    pub(super) old: Option<Invitation>,
    pub(super) new: &'a Invitation,
    /// `None` unless the node runs, and has reached a hub.
    pub(super) status: Option<EdgeStatus>,
}

impl Change<'_> {
    /// Whether the hub may have given the name to this store before.
    pub(super) fn keeps_name(&self, settings: &Settings) -> bool {
        let had_name = |old: &Invitation| {
            let name = if old.is_unnamed() { device_name(settings) } else { Ok(old.name.clone()) };
            name.is_ok_and(|name| name == self.new.name) && old.salt() == self.new.salt()
        };
        self.old.as_ref().is_some_and(had_name)
            || self.status.as_ref().is_some_and(|status| status.name == self.new.name)
    }

    /// An invitation was made for this device, so only an enrolment file is refused.
    pub(super) fn check(&self, force: bool) -> CommandResult {
        let is_enrolment = self.new.enrolment.is_some();
        match self.other_hub().or_else(|| self.stranded_writes()) {
            Some(harm) if is_enrolment && !force => {
                return Err(Failure::new(format!("{harm}, or add --force; nothing was changed")));
            }
            None if is_enrolment && force => output::notice(
                "an enrolment file forces no change of prefixes; for that, use the output of `kvs edge invite NAME`",
            ),
            _ => {}
        }
        if let Some(name) = self.former_name() {
            output::notice(format_args!(
                "the hub lists {name} until you delete that user there, which locks out any other device of that name; if writes of it were unsent, `kvs edge status` says so"
            ));
        }
        Ok(())
    }

    fn former_name(&self) -> Option<&String> {
        let in_file = self.old.as_ref().filter(|old| !old.is_unnamed()).map(|old| &old.name);
        let name = self.status.as_ref().map(|status| &status.name).or(in_file)?;
        (!self.new.is_unnamed() && *name != self.new.name).then_some(name)
    }

    fn other_hub(&self) -> Option<String> {
        (self.status.is_some() && self.old.as_ref()?.salt()? != self.new.salt()?).then(|| {
            "this file is of another hub; to move there, first run `kvs edge leave` and empty the pulled prefixes"
                .to_owned()
        })
    }

    fn stranded_writes(&self) -> Option<String> {
        let (name, status) = self.former_name().zip(self.status.as_ref())?;
        let stays = |prefix: &str| self.new.grant.push.iter().any(|new| is_within(prefix, new));
        let drops = status.in_direction(Direction::Push).any(|at| !stays(&at.prefix));
        (drops && status.pending_writes > 0).then(|| {
            let writes = counted(status.pending_writes, "write");
            format!("the hub still lacks {writes} of {name}; wait until `kvs edge status` shows none pending")
        })
    }
}
