//! Decides whether this node runs the mirror of its edge, and runs it.
//!
//! The saved state names the node that does. Another one takes over if it cannot reach that node, if that node's disk has
//! a fault, or if only that node cannot reach the hub ([`Standby`]). Two may run for a while, which the mirror tolerates;
//! the one that reads the name of the other stops.

pub(super) mod enrolment;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use kvs_edge::invitation::Invitation;
use kvs_edge::is_within;
use kvs_edge::mirror::{Fault, Host as _, Mirror, State};
use kvs_edge::receipt::{Run, RunId};
use kvs_edge::status::Direction;
use tokio::time::sleep;

use super::departure::resign;
use super::host::MirrorHost;
use super::standby::Standby;
use super::{load_invitation, recovery, roll_call, route, with_named_files};
use crate::database::edges::OwnMirror;
use crate::node::Node;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const STARTING: &str = "the mirror is starting";

pub(in crate::node) fn start(node: &Arc<Node>) {
    let path = node.database.settings().edge_file.clone();
    if let Some(loaded) = path.as_deref().map(load_invitation) {
        // Pulled prefixes must not look empty, even if the device has no usable name.
        let loaded = loaded.map(|file| node.complete_invitation(file.clone()).unwrap_or(file));
        let mut known = node.database.edges().write();
        let unusable = loaded.map(|invitation| known.invitation = Some(invitation)).err();
        known.obstacle = unusable
            .or_else(|| Some("this node has not caught up with its cluster yet".to_owned()));
    } else if node.database.edges().own().is_none() {
        return;
    }
    let (database, node) = (node.database.clone(), node.clone());
    // Before any client writes.
    let run = Run { id: RunId(rand::random()), after: database.writer().last_timestamp() };
    database.lifecycle().spawn_until_stop(async move {
        node.wait_until_synced().await;
        let Some(path) = path else { return resign(&node).await };
        let invitation = first_invitation(&node, &path).await;
        let (standby, saved) = Default::default();
        let runner = Runner { node, run, path, invitation, waited: 0, standby, saved };
        Box::pin(runner.run()).await;
    });
}

/// Waits until the file can be used. Meanwhile, the node serves the keys that it has.
async fn first_invitation(node: &Node, path: &Path) -> Invitation {
    loop {
        match load(node, path.to_owned()).await {
            Ok(invitation) => return invitation,
            Err(reason) => node.database.edges().write().obstacle = Some(reason),
        }
        resign(node).await;
        sleep(CHECK_INTERVAL).await;
    }
}

async fn load(node: &Node, path: PathBuf) -> Result<Invitation, String> {
    let loading =
        kvs_system::task::spawn_blocking(move || load_invitation(&path).and_then(with_named_files));
    node.complete_invitation(loading.await.map_err(|error| error.to_string())??)
}

struct Runner {
    node: Arc<Node>,
    run: Run,
    path: PathBuf,
    invitation: Invitation,
    /// For how many checks no node has run the mirror.
    waited: usize,
    standby: Standby,
    /// The last saved state. It outlasts `kvs edge leave` on another node, until this one leaves too.
    saved: Box<OwnMirror>,
}

impl Runner {
    async fn run(mut self) {
        loop {
            if self.check().await {
                let (node, invitation) = (self.node.clone(), self.invitation.clone());
                let fault = tokio::select! {
                    fault = mirror(&node, self.run, &invitation, self.saved.clone()) => Some(fault),
                    never = route::follow(&node, &invitation) => never,
                    () = self.until_superseded(&invitation) => None,
                };
                let mut known = node.database.edges().write();
                known.running = None;
                known.obstacle = fault.map(|fault| fault.to_string()).or(known.obstacle.take());
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn until_superseded(&mut self, invitation: &Invitation) {
        loop {
            sleep(CHECK_INTERVAL).await;
            let is_dropped = self
                .node
                .database
                .edges()
                .read()
                .is_some_and(|known| known.own.is_none() && known.running.is_some());
            if !self.check().await || is_dropped || self.invitation != *invitation {
                return;
            }
        }
    }

    /// Reads the invitation again, and returns whether this node is to run the mirror.
    async fn check(&mut self) -> bool {
        let loaded = load(&self.node, self.path.clone()).await;
        if let Ok(new) = &loaded {
            enrolment::exchange_for_ticket(&self.node, &self.path, new).await;
        }
        // The last valid one stays in use.
        let unreadable = loaded.map(|new| self.use_invitation(new)).err();
        let has_turn = self.has_turn();
        let mut known = self.node.database.edges().write();
        known.invitation = Some(self.invitation.clone());
        if let Some(own) = &known.own {
            self.saved.clone_from(own);
        }
        known.is_starting = has_turn == Ok(true) && known.running.is_none();
        if known.is_starting {
            return true;
        }
        known.obstacle = has_turn.clone().err().or(unreadable);
        has_turn == Ok(true)
    }

    fn use_invitation(&mut self, new: Invitation) {
        if new != self.invitation && !enrolment::is_exchanged(&self.invitation, &new) {
            (self.invitation, self.standby) = (new, Standby::default());
        }
    }

    fn has_turn(&mut self) -> Result<bool, String> {
        let database = &self.node.database;
        if database.admin().departure().is_some() || !self.node.is_synced() {
            return Err("this node does not serve its cluster".to_owned());
        }
        if let Some(fault) = self.node.disabling_fault() {
            return Err(fault.reason().to_owned());
        }
        let Some(cluster) = self.node.cluster() else { return Ok(true) };
        let (me, coverage) = (database.identity().node, cluster.engine.latest().coverage.clone());
        // Both sides of a partition would push their own values in turn.
        if 2 * (coverage.confirming.len() + 1) <= coverage.site_members.len() {
            return Err(
                "this node reaches fewer than half of the nodes of its edge, and leaves the mirror to \
                        them; if they are lost, run `kvs cluster remove`".to_owned(),
            );
        }
        let is_alive = |node| {
            let is_remote =
                coverage.others_with_data.contains(&node) && !coverage.site_members.contains(&node);
            let is_worse_off = coverage.impaired.contains(&node) && database.disk().fault.is_none();
            node == me || is_remote || coverage.confirming.contains(&node) && !is_worse_off
        };
        if let Some(own) = database.edges().own().filter(|own| own.runner.is_some_and(is_alive)) {
            self.waited = 0;
            if own.runner != Some(me) {
                return self.standby.check(&self.invitation, &own, database.uptime());
            }
            self.standby = Standby::default();
            return Ok(true);
        }
        // One after the other, since the first may have no invitation.
        self.waited += 1;
        Ok(self.waited > 3 * coverage.confirming.iter().filter(|node| **node < me).count())
    }
}

/// Returns only if the mirror cannot start.
async fn mirror(node: &Arc<Node>, run: Run, invitation: &Invitation, own: Box<OwnMirror>) -> Fault {
    let mut mirror = match take_over(node, run, invitation, own).await {
        Ok(mirror) => mirror,
        Err(fault) => return fault,
    };
    loop {
        let pause = mirror.step().await;
        node.database.edges().write().running = Some(mirror.state().clone());
        roll_call::answer_calls(node, &mut mirror);
        sleep(pause).await;
    }
}

/// Leaves an event, which the hub gets too, if the invitation ends pushed prefixes that have pending writes.
async fn note_stranded_writes(node: &Node, state: &mut State, invitation: &Invitation) {
    let (pushed, mut ended) = (&state.grant(invitation).push, state.clone());
    ended.status.prefixes.retain(|at| {
        at.direction == Direction::Push && !pushed.iter().any(|new| is_within(&at.prefix, new))
    });
    let prefixes: Vec<&str> = ended.status.prefixes.iter().map(|at| at.prefix.as_str()).collect();
    if !prefixes.is_empty() && node.pending_writes(&ended).await.ok() != Some(0) {
        let text = format!(
            "unsent writes in {} stay at this edge, which no longer pushes there: move them to a pushed prefix",
            prefixes.join(", ")
        );
        state.status.note(node.database.now(), text);
    }
}

async fn take_over(
    node: &Arc<Node>,
    run: Run,
    invitation: &Invitation,
    mut own: Box<OwnMirror>,
) -> Result<Mirror<MirrorHost>, Fault> {
    let mut host = MirrorHost::new(node.clone(), run, invitation, &own)?;
    if node.database.edges().has_left() {
        own.state.note_has_left();
    }
    let since = host.separate().await?;
    note_stranded_writes(node, &mut own.state, invitation).await;
    match recovery::find_copies(node, &own.state, invitation.grant.shared).await {
        Some(found) => own.state.recover(found, invitation, since),
        None => own.state.follow(invitation, since),
    }
    own.state.is_starting = true;
    let status = &mut own.state.status;
    status.error = Some(STARTING.to_owned());
    if own.runner.is_some_and(|runner| !node.knows_member(runner)) {
        let text =
            "this edge was restored from a backup: later values of pushed keys return from the hub";
        status.note(node.database.now(), text);
    }
    let mut mirror = Mirror::new(host, own.state);
    // This also waits for the last writes of an earlier mirror on this node.
    mirror.save().await?;
    let mut known = node.database.edges().write();
    (known.obstacle, known.is_starting) = (None, false);
    Ok(mirror)
}
