//! A child with all processes that it starts, such as a start script with its server.
//!
//! On Linux, this process adopts orphans, so the tree consists of its descendants. That includes those in other process
//! groups, and needs no group of its own, which could not read from the terminal. Without `/proc`, only the child and its
//! group are known.
//!
//! A tree ends in rounds, so that a supervisor can stop its processes in its own way. Each round sends SIGTERM to the topmost
//! processes that remain, and lasts until those have ended or were killed.

use std::collections::HashSet;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use rustix::process::{
    Pid, Signal, WaitOptions, getpid, kill_process, kill_process_group, test_kill_process_group,
    wait,
};
use tokio::time::{Instant, sleep, sleep_until};

use super::table::{self, Process};
use super::{Signals, exit_code};
use crate::output;

/// How often to look for the end of processes that may cause no SIGCHLD here.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long to wait for killed processes. Those of other users stay, and so do those that a disk blocks.
const KILL_WAIT: Duration = Duration::from_secs(5);
/// Processes that keep replacing themselves are killed after this many rounds.
const MAX_ROUNDS: u32 = 32;

/// The children of this process, including the orphans that it adopts.
#[derive(Debug)]
pub(crate) struct Children {
    ended: Signals,
    /// Whether the last process of a tree is always a child of this one.
    adopts_orphans: bool,
}

impl Children {
    /// Must exist before the first child.
    pub(crate) fn new() -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        let is_reaper = rustix::process::set_child_subreaper(Some(getpid())).is_ok();
        #[cfg(not(target_os = "linux"))]
        let is_reaper = false;
        let ended = Signals::new(&[Signal::CHILD])?;
        Ok(Self { ended, adopts_orphans: is_reaper && table::exists() })
    }

    /// Removes zombies while no [`Tree`] is waited for. It never returns.
    pub(crate) async fn reap(&mut self) {
        loop {
            ended_children().for_each(drop);
            self.ended.next().await;
        }
    }

    /// Lets all descendants shut down if this is process 1, whose end kills them.
    pub(crate) async fn end_with_container(&mut self, timeout: Duration) {
        if !getpid().is_init() {
            return;
        }
        let mut tree = Tree::new(getpid(), false, Vec::new());
        tree.code = Some(0);
        tree.terminate(timeout);
        tree.wait_for_all(self).await;
    }
}

/// Collects the children that have ended, with their exit codes.
fn ended_children() -> impl Iterator<Item = (Pid, u8)> {
    let ended = std::iter::from_fn(|| wait(WaitOptions::NOHANG).ok().flatten());
    ended.map(|(pid, status)| (pid, exit_code(status)))
}

#[derive(Debug)]
pub(crate) struct Tree {
    child: Pid,
    /// Whether the child leads a process group.
    has_group: bool,
    /// The descendants of this process from before the child, such as the daemon of an earlier command.
    others: Vec<Process>,
    /// The exit code of the child, once it has ended.
    code: Option<u8>,
    /// The exit code of the process that has ended last.
    last_code: u8,
    /// The current round, once the tree is ending.
    round: Option<Round>,
}

#[derive(Debug)]
struct Round {
    number: u32,
    /// The processes that were told to end.
    signalled: Vec<Process>,
    timeout: Duration,
    /// When they are killed. If there is none, the timeout begins with the end of the child.
    deadline: Option<Instant>,
}

impl Round {
    fn remaining(&self) -> impl Iterator<Item = Process> {
        self.signalled.iter().filter_map(Process::current)
    }

    /// Without `/proc`, there is only one round.
    fn is_over(&self) -> bool {
        table::exists() && self.number < MAX_ROUNDS && self.remaining().next().is_none()
    }

    fn start_timeout(&mut self) {
        self.deadline.get_or_insert_with(|| Instant::now() + self.timeout);
    }
}

impl Tree {
    /// With `has_group`, the child begins a process group.
    pub(crate) fn spawn(command: &mut Command, has_group: bool) -> io::Result<Self> {
        if has_group {
            command.process_group(0);
        }
        let others = table::below(&table::all(), getpid(), |_| true);
        Ok(Self::new(Pid::from_child(&command.spawn()?), has_group, others))
    }

    const fn new(child: Pid, has_group: bool, others: Vec<Process>) -> Self {
        Self { child, has_group, others, code: None, last_code: 0, round: None }
    }

    /// Waits for the end of the child, and returns its exit code as in a shell. The wait can be dropped.
    pub(crate) async fn wait(&mut self, children: &mut Children) -> u8 {
        self.wait_until(children, |tree| tree.code.is_some()).await;
        self.code.unwrap_or(self.last_code)
    }

    /// Waits for the end of all processes, and returns the exit code of the last one. The wait can be dropped.
    pub(crate) async fn wait_for_all(&mut self, children: &mut Children) -> u8 {
        self.wait_until(children, Self::is_empty).await;
        self.last_code
    }

    pub(crate) fn is_empty(&self) -> bool {
        let is_group_alive =
            || self.has_group && !table::exists() && test_kill_process_group(self.child).is_ok();
        self.code.is_some() && self.members().is_empty() && !is_group_alive()
    }

    pub(crate) const fn is_ending(&self) -> bool {
        self.round.is_some()
    }

    pub(crate) fn handles(&self, signal: Signal) -> bool {
        self.members().iter().any(|member| member.handles(signal))
    }

    /// Ends all processes. Each has `timeout` from its SIGTERM until it is killed.
    pub(crate) fn terminate(&mut self, timeout: Duration) {
        if !self.is_ending() {
            self.begin_round(self.send_term(), timeout).start_timeout();
        }
    }

    /// As [`Self::terminate`], but the child may take as long as it needs. If the tree is ending, this repeats the signal.
    pub(crate) fn terminate_patiently(&mut self, timeout: Duration) {
        if self.is_ending() {
            self.send_to_round(Signal::TERM);
        } else {
            self.begin_round(self.send_term(), timeout);
        }
    }

    /// As [`Self::terminate`], after the process group of the child has received `signal`. Processes that are reacting to that
    /// get no SIGTERM, which would cut their shutdown short.
    pub(crate) fn terminate_after(&mut self, signal: Signal, timeout: Duration) {
        if !self.is_ending() {
            let group = if self.has_group { Some(self.child) } else { own_group(&table::all()) };
            let mut aware = self.members();
            aware.retain(|member| member.group == group && !member.ignores(signal));
            self.begin_round(aware, timeout).start_timeout();
        }
    }

    fn begin_round(&mut self, signalled: Vec<Process>, timeout: Duration) -> &mut Round {
        let number = self.round.as_ref().map_or(1, |round| round.number + 1);
        self.round.insert(Round { number, signalled, timeout, deadline: None })
    }

    /// Sends SIGTERM to the processes whose turn it is, and returns them. Orphans wait for the end of the child.
    fn send_term(&self) -> Vec<Process> {
        let members = self.members();
        let is_root = |member: &Process| self.code.is_some() || self.is_child(member);
        let mut signalled = table::to_terminate(&members, is_root);
        let is_for_group = self.has_group && self.code.is_none();
        let is_reached = |member: &Process| is_for_group && member.group == Some(self.child);
        if is_for_group || !table::exists() {
            self.send_to_child(Signal::TERM);
            signalled.retain(|member| !is_reached(member));
            signalled.extend(members.into_iter().filter(is_reached));
        }
        // A process may have left the group since it was listed.
        let rest = signalled.iter().filter_map(Process::current).filter(|now| !is_reached(now));
        rest.for_each(|member| send(member.pid, Signal::TERM));
        signalled
    }

    fn send_to_round(&self, signal: Signal) {
        match self.round.as_ref().filter(|round| table::exists() && round.number < MAX_ROUNDS) {
            Some(round) => round.remaining().for_each(|member| send(member.pid, signal)),
            None => self.send_to_all(signal),
        }
    }

    /// Begins the next round if it is due, and returns the deadline of the current one.
    fn advance(&mut self) -> Option<Instant> {
        let round = self.round.as_mut()?;
        if round.is_over() {
            let timeout = round.timeout;
            self.begin_round(self.send_term(), timeout).start_timeout();
        } else if self.code.is_some() {
            round.start_timeout();
        }
        self.round.as_ref()?.deadline
    }

    /// Sends a signal to each process once.
    fn send_to_all(&self, signal: Signal) {
        let members = self.members();
        self.send_to_child(signal);
        let is_reached = |member: &&Process| {
            if self.has_group { member.group == Some(self.child) } else { self.is_child(member) }
        };
        let rest = members.iter().filter(|member| !is_reached(member));
        rest.for_each(|member| send(member.pid, signal));
    }

    /// Sends a signal to the child, or to its whole group if it has one.
    pub(crate) fn send_to_child(&self, signal: Signal) {
        // The id of an empty group may belong to another one by now.
        let is_member = |member: &Process| member.group == Some(self.child);
        let is_valid = || !table::exists() || self.members().iter().any(is_member);
        if self.has_group && (self.code.is_none() || is_valid()) {
            // This fails if all have ended.
            let _ = kill_process_group(self.child, signal);
        } else if self.code.is_none() {
            send(self.child, signal);
        }
    }

    /// Sends a signal that is not meant to end anything, such as SIGHUP for a reload. If the child is a wrapper that the signal
    /// would end, only the programs that handle it get it.
    pub(crate) fn notify(&self, signal: Signal) {
        let members = self.members();
        let is_prepared = members
            .iter()
            .filter(|member| self.is_child(member))
            .any(|child| child.handles(signal) || self.has_group && child.ignores(signal));
        let handlers = table::first_handlers(&members, signal);
        if is_prepared || handlers.is_empty() {
            return self.send_to_child(signal);
        }
        for handler in handlers {
            send(handler, signal);
        }
    }

    fn is_child(&self, process: &Process) -> bool {
        self.code.is_none() && process.pid == self.child
    }

    /// Zombies count, since one may have started a process that the list lacks.
    fn members(&self) -> Vec<Process> {
        let all = table::all();
        let own_group = own_group(&all);
        let others: HashSet<_> =
            self.others.iter().map(|other| (other.pid, other.started)).collect();
        // An orphan of an earlier daemon is recognized by its group.
        let alive = all.iter().filter(|process| others.contains(&(process.pid, process.started)));
        let other_groups: HashSet<_> = alive.map(|other| other.group).collect();
        table::below(&all, getpid(), |process| {
            !others.contains(&(process.pid, process.started))
                && (process.group == own_group || !other_groups.contains(&process.group))
        })
    }

    async fn wait_until(&mut self, children: &mut Children, is_done: fn(&Self) -> bool) {
        loop {
            self.collect_codes();
            if is_done(self) {
                return;
            }
            let deadline = self.advance();
            let overdue = deadline.and_then(|at| Instant::now().checked_duration_since(at));
            if let Some(overdue) = overdue {
                self.send_to_round(Signal::KILL);
                if overdue > KILL_WAIT && self.code.is_some() {
                    self.send_to_all(Signal::TERM);
                    return output::notice("some processes cannot be killed, and keep running");
                }
            }
            let polls = overdue.is_some() || !children.adopts_orphans && self.code.is_some();
            let deadline = deadline.filter(|_| overdue.is_none());
            tokio::select! {
                _ = children.ended.next() => {}
                () = sleep(POLL_INTERVAL), if polls => {}
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {}
            }
        }
    }

    fn collect_codes(&mut self) {
        for (pid, code) in ended_children() {
            if pid == self.child {
                self.code.get_or_insert(code);
            }
            if self.others.iter().all(|other| other.pid != pid) {
                self.last_code = code;
            }
        }
    }
}

/// Unlike `getpgrp`, this can express that the group began outside the PID namespace.
fn own_group(all: &[Process]) -> Option<Pid> {
    let own = getpid();
    all.iter().find(|process| process.pid == own)?.group
}

fn send(process: Pid, signal: Signal) {
    // This fails if it has ended.
    let _ = kill_process(process, signal);
}
