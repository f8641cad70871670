//! What a person should know of the copies and the clients of an edge. It becomes an event, which the hub shows too.

use super::{Host, Mirror};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Notice {
    /// The text of something that will become a [`Host::client_problem`].
    OfClients(String),
    /// Applications at the edge may be unable to read private copies. It has the name of their group, as a word of a shell.
    PrivateAtEdge(Option<String>),
    /// The same at the hub.
    PrivateAtHub(Option<String>),
    /// Pulled values that the hub has lost are listed as conflicts.
    GaveUp,
}

impl Notice {
    fn text(&self) -> String {
        let (store, group) = match self {
            Self::OfClients(text) => return text.clone(),
            Self::PrivateAtEdge(group) => ("edge", group),
            Self::PrivateAtHub(group) => ("hub", group),
            Self::GaveUp => {
                return "the hub has lost writes that this edge had pulled: `kvs conflicts` at the edge lists \
                        the values that it gave up for seven days; write those that you need at the hub again"
                    .to_owned();
            }
        };
        match group {
            Some(group) => format!(
                "copies of private keys are private at the {store} too: if applications there need them, run \
                 `kvs group create {group}` and `kvs group add {group} USER` at the {store}"
            ),
            None => format!(
                "copies of private keys without a group are only for administrators at the {store}: if applications \
                 there need them, give their prefix a group and a mode at the {store}, with `kvs chown` and `kvs chmod`"
            ),
        }
    }
}

impl<H: Host> Mirror<H> {
    /// Returns whether the state has changed.
    pub(super) fn note_notices(&mut self) -> bool {
        let (now, mut has_changed) = (self.host.now(), false);
        for notice in self.host.take_notices() {
            let text = notice.text();
            if notice == Notice::GaveUp {
                self.state.pulls.note_listed(now);
            } else if self.state.status.events.iter().any(|event| event.text == text) {
                continue;
            }
            self.state.status.note(now, text);
            has_changed = true;
        }
        if has_changed {
            self.report_soon();
        }
        has_changed
    }
}
