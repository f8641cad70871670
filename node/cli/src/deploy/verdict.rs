//! Decides from roll calls whether the instances of a stage run its deployment. There is no I/O here, and all times count from
//! one arbitrary moment.
//!
//! A crashed process cannot report its crash, and one that was restarted may crash again. So only the **cohort** counts: the
//! instances that were old when the check first found enough of them. Each later roll call asks for that much more uptime.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::time::Duration;

use kvs_client::{
    ANY_EDGE, Instance, InstanceNeed, InstanceState, RollCall, RollCallRequest, UserInstances,
};
use kvs_system::text::escaped;

use super::delivery::Share;
use crate::format::counted;
use crate::instances::roll_call::{lacking_nodes, objections, objects};

/// The uptime from which an instance can join the cohort. A process in a crash loop does not reach it.
pub(super) const MIN_AGE: Duration = Duration::from_secs(30);
/// Between the starts of two roll calls.
const INTERVAL: Duration = Duration::from_secs(10);
/// The same while instances are busy, who may refuse in a moment. It doubles up to [`INTERVAL`].
const FIRST_BUSY_INTERVAL: Duration = Duration::from_secs(1);
/// So many roll calls in a row must find too few. One proves nothing, since instances reconnect and answers get lost.
const MISSES: u8 = 3;
/// The time after a node's start within which its instances and edges have found their way back.
const RETURN_TIME: Duration = Duration::from_secs(30);
/// The instances that a roll call lists for each user.
const MAX_LISTED: u64 = 100;

/// For each user whose instances count, the share of them that must survive.
pub(super) type Shares = BTreeMap<String, Share>;
pub(super) type Needs = BTreeMap<String, InstanceNeed>;

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// `--for`.
    pub(super) period: Duration,
    /// `--timeout`.
    pub(super) timeout: Duration,
    /// `--wait`.
    pub(super) nodes: Share,
}

#[derive(Debug)]
pub(super) struct Judge {
    limits: Limits,
    users: BTreeMap<String, Progress>,
    /// A time, and the age of the deployment at that time. Earlier failed starts are not due to it.
    written: (Duration, Duration),
    /// The start of the first roll call after the delivery.
    began: Option<Duration>,
    busy_interval: Duration,
}

#[derive(Debug, Default)]
struct Progress {
    need: InstanceNeed,
    /// The end of the roll call that has fixed the cohort.
    cohort: Option<Duration>,
    misses: u8,
    /// Since when enough of the cohort are alive, but too few are running.
    busy_since: Option<Duration>,
    /// When enough of them were running for the first time.
    running_since: Option<Duration>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Passed,
    Failed(String),
    /// The time is over, for this reason.
    Undecided(String),
    /// The next roll call is due at this time. The text is the present state.
    Open(Duration, String),
}

/// The needs by a roll call before the write.
///
/// # Errors
///
/// Too many instances cannot answer, so the check could never pass.
pub(super) fn needs(shares: &Shares, found: &RollCall) -> Result<Needs, String> {
    let need = |(user, share): (&String, &Share)| {
        let all = of_user(found, user);
        let old_edges = user.starts_with("edge:").then(|| of_user(found, ANY_EDGE).unknown);
        let (living, unknown) = (all.running + all.busy, all.unknown + old_edges.unwrap_or(0));
        let count = share.of(living + unknown).max(1);
        if unknown > 0 && count > living {
            return Err(format!(
                "the check needs {} of {}, but only {living} can answer. {unknown} more are unknown, since they are libraries \
                 or edges before 0.5, watches, or clients of Consul",
                counted(count, "instance"),
                escaped(user)
            ));
        }
        let names = |is_objecting: bool| -> BTreeSet<_> {
            let rows = all.instances.iter().filter(|it| objects(it, Duration::MAX) == is_objecting);
            rows.map(|it| excuse(user, it)).collect()
        };
        Ok((
            user.clone(),
            InstanceNeed { count, refusing: all.refusing, excused: &names(true) - &names(false) },
        ))
    };
    shares.iter().map(need).collect()
}

/// Removes the excuses that `earlier` lacks.
pub(super) fn keep_excuses(need: &mut InstanceNeed, earlier: Option<&InstanceNeed>) {
    need.excused.retain(|name| earlier.is_some_and(|it| it.excused.contains(name)));
    need.refusing = need.refusing.min(earlier.map_or(0, |it| it.refusing));
}

/// The request for a roll call before there is any cohort.
pub(super) fn first_request(shares: &Shares) -> RollCallRequest {
    RollCallRequest {
        min_uptime: shares.keys().map(|user| (user.clone(), millis(MIN_AGE))).collect(),
    }
}

impl Limits {
    /// Whether enough nodes have responded. Otherwise, a roll call proves neither a loss nor a success.
    pub(super) fn is_conclusive(&self, found: &RollCall) -> bool {
        let responding = found.nodes.iter().filter(|node| node.uptime.is_some()).count() as u64;
        responding >= self.nodes.of(found.nodes.len() as u64).max(1)
    }
}

impl Judge {
    /// `found` is a conclusive answer to [`first_request`], which has ended at `now`.
    pub(super) fn new(limits: Limits, needs: Needs, found: &RollCall, now: Duration) -> Self {
        let progress = |(user, need): (String, InstanceNeed)| {
            let cohort = (alive(of_user(found, &user)) >= need.count).then_some(now);
            (user, Progress { need, cohort, ..Progress::default() })
        };
        let users = needs.into_iter().map(progress).collect();
        let written = (now, Duration::ZERO);
        Self { limits, users, written, began: None, busy_interval: FIRST_BUSY_INTERVAL }
    }

    pub(super) fn needs(&self) -> Needs {
        self.users.iter().map(|(user, progress)| (user.clone(), progress.need.clone())).collect()
    }

    /// What the write should wait for, for up to [`MIN_AGE`]. `in_use` is the age of the deployment that it replaces.
    pub(super) fn awaited(&self, found: &RollCall, in_use: Duration) -> Option<&'static str> {
        let any = |test: fn(&Progress, &UserInstances) -> bool| {
            self.users.iter().any(|(user, progress)| test(progress, of_user(found, user)))
        };
        if any(|progress, all| progress.cohort.is_none() && all.running + all.busy > 0) {
            Some("enough instances have run for 30 seconds")
        } else if has_younger_node(found, RETURN_TIME.min(in_use)) {
            // The need would leave them out.
            Some("the instances of a restarted node have returned")
        } else {
            // They may be refusing already, and would not be excused.
            any(|_, all| all.busy > 0).then_some("no instance is busy")
        }
    }

    /// The write was `age` ago.
    pub(super) const fn note_written(&mut self, now: Duration, age: Duration) {
        self.written = (now, age);
    }

    /// Keeps only the excuses that `earlier` has too. Returns whether an instance has lost its excuse.
    pub(super) fn excuse_only(&mut self, earlier: &Needs) -> bool {
        let mut has_lost = false;
        for (user, Progress { need, .. }) in &mut self.users {
            let before = need.excused.len();
            keep_excuses(need, earlier.get(user));
            has_lost |= need.excused.len() < before;
        }
        has_lost
    }

    pub(super) fn has_busy(&self, found: &RollCall) -> bool {
        self.users.keys().any(|user| of_user(found, user).busy > 0)
    }

    pub(super) fn request(&self, now: Duration) -> RollCallRequest {
        let least = |it: &Progress| millis(MIN_AGE + now.saturating_sub(it.cohort.unwrap_or(now)));
        RollCallRequest {
            min_uptime: self.users.iter().map(|(user, it)| (user.clone(), least(it))).collect(),
        }
    }

    /// The refusals and failed starts that are not excused. They count even if the roll call is not complete.
    pub(super) fn objections(&self, found: &RollCall, start: Duration) -> Vec<String> {
        let (mut new, mut lines) = (Vec::new(), Vec::new());
        for (user, Progress { need, .. }) in &self.users {
            let all = of_user(found, user);
            // If the list was cut off, a name may be missing among the excused, and only the counts can tell.
            let is_cut_off = need.refusing > MAX_LISTED;
            let has_grown = all.refusing > need.refusing;
            let is_new = |it: &&Instance| {
                objects(it, start.saturating_sub(self.written.0) + self.written.1)
                    && !need.excused.contains(&excuse(user, it))
                    && (it.state == InstanceState::Failed || !is_cut_off || has_grown)
            };
            new.extend(all.instances.iter().filter(is_new).map(|it| (user, it)));
            let listed = all.instances.iter().filter(|it| it.state == InstanceState::Refusing);
            if has_grown && all.refusing > listed.count() as u64 {
                let (count, user) = (counted(all.refusing, "instance"), escaped(user));
                lines.push(format!("refusing the values: {count} of {user}"));
            }
        }
        [objections(new.into_iter()), lines].concat()
    }

    /// Takes a roll call after the delivery. One that could not begin has no nodes.
    pub(super) fn observe(&mut self, found: &RollCall, [start, end]: [Duration; 2]) -> Verdict {
        let objections = self.objections(found, start);
        if !objections.is_empty() {
            return Verdict::Failed(objections.join("\n"));
        }
        let (limits, began) = (self.limits, *self.began.get_or_insert(start));
        let is_conclusive = limits.is_conclusive(found);
        let is_settled = !has_younger_node(found, RETURN_TIME);
        let (mut states, mut has_passed, mut is_over) = (Vec::new(), is_conclusive, false);
        for (user, progress) in &mut self.users {
            let all = of_user(found, user);
            if is_conclusive {
                progress.update(all, is_settled, [start, end]);
            } else {
                (progress.misses, progress.busy_since) = (0, None);
            }
            if let Some(failure) = progress.failure(all, start, limits).filter(|_| is_conclusive) {
                return Verdict::Failed(format!(
                    "of the instances of {}, {failure}",
                    escaped(user)
                ));
            }
            let is_done = progress.has_passed(all, start, limits);
            let is_losing = is_conclusive && (progress.misses > 0 || progress.busy_since.is_some());
            let deadline = began
                + limits.timeout
                + progress.running_since.map_or(Duration::ZERO, |_| limits.period);
            has_passed &= is_done;
            is_over |=
                start >= deadline && !is_losing && !(is_conclusive && progress.is_met_by(all));
            states.push(format!("{}: {}", escaped(user), progress.describe(all)));
        }
        let state = match lacking_nodes(found) {
            _ if is_conclusive => states.join("; "),
            lacking => lacking.unwrap_or_else(|| "the node does not answer".to_owned()),
        };
        match (has_passed, is_over) {
            (true, _) => Verdict::Passed,
            (false, true) => Verdict::Undecided(state),
            (false, false) => Verdict::Open(self.next_start(found, start), state),
        }
    }

    /// The instances that do not run the values, although they have not failed the check.
    pub(super) fn exceptions(&self, found: &RollCall) -> Vec<String> {
        let all = self.users.keys().map(|user| (user, of_user(found, user)));
        let rows =
            all.clone().flat_map(|(user, all)| all.instances.iter().map(move |it| (user, it)));
        let mut lines = objections(rows.filter(|(_, it)| it.state == InstanceState::Refusing));
        for (user, all) in all {
            for (count, state) in [
                (all.busy, "still busy"),
                (all.silent, "silent"),
                (all.unknown, "unable to answer"),
            ] {
                let line =
                    || format!("{state}: {} of {}", counted(count, "instance"), escaped(user));
                lines.extend((count > 0).then(line));
            }
        }
        lines
    }

    fn next_start(&mut self, found: &RollCall, start: Duration) -> Duration {
        let has_misses = self.users.values().any(|progress| progress.misses > 0);
        if has_misses {
            return start + INTERVAL;
        }
        let is_busy = self.has_busy(found);
        let interval = if is_busy { self.busy_interval } else { INTERVAL };
        self.busy_interval = if is_busy { INTERVAL.min(interval * 2) } else { FIRST_BUSY_INTERVAL };
        let ends =
            self.users.values().filter_map(|it| Some(it.running_since? + self.limits.period));
        ends.filter(|end| *end > start).fold(start + interval, Duration::min)
    }
}

impl Progress {
    /// Right after the start of a node, its instances may still be away, so the roll call is not `is_settled`.
    fn update(&mut self, all: &UserInstances, is_settled: bool, [start, end]: [Duration; 2]) {
        if alive(all) < self.need.count {
            self.misses = if is_settled && self.cohort.is_some() { self.misses + 1 } else { 0 };
            self.busy_since = None;
            return;
        }
        (self.cohort, self.misses) = (self.cohort.or(Some(end)), 0);
        if self.is_met_by(all) {
            (self.running_since, self.busy_since) = (self.running_since.or(Some(start)), None);
        } else {
            self.busy_since.get_or_insert(start);
        }
    }

    const fn is_met_by(&self, all: &UserInstances) -> bool {
        all.old_running >= self.need.count
    }

    fn has_passed(&self, all: &UserInstances, now: Duration, limits: Limits) -> bool {
        self.is_met_by(all) && self.running_since.is_some_and(|since| now >= since + limits.period)
    }

    fn failure(&self, all: &UserInstances, now: Duration, limits: Limits) -> Option<String> {
        let need = self.need.count;
        if self.misses >= MISSES {
            return Some(format!(
                "only {} of the {need} that are needed have kept running. The others have crashed, hang, or were stopped. \
                 If that was a scale-down or a rolling update, run the command again. Otherwise, restart them first, since \
                 the next check counts only the instances that it finds",
                alive(all)
            ));
        }
        let is_stuck = self.busy_since.is_some_and(|since| now >= since + limits.timeout);
        is_stuck.then(|| format!("only {} of the {need} that are needed are running, and {} have stayed busy beyond --timeout", all.old_running, all.busy))
    }

    fn describe(&self, all: &UserInstances) -> String {
        let young = (all.running + all.busy).saturating_sub(alive(all));
        let others = [
            (all.old_busy, "busy"),
            (young, "started too recently"),
            (all.refusing, "refusing"),
            (all.silent, "silent"),
        ];
        let others = others
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, state)| format!(", {count} {state}"));
        format!(
            "{} running of {} needed{}",
            all.old_running,
            self.need.count,
            others.collect::<String>()
        )
    }
}

fn has_younger_node(found: &RollCall, age: Duration) -> bool {
    found.nodes.iter().filter_map(|node| node.uptime).any(|uptime| uptime < millis(age))
}

fn of_user<'a>(found: &'a RollCall, user: &str) -> &'a UserInstances {
    static NONE: LazyLock<UserInstances> = LazyLock::new(UserInstances::default);
    found.users.get(user).unwrap_or(&NONE)
}

/// The name by which an instance is excused. The failed starts at an edge have its name, but are those of other processes.
fn excuse(user: &str, Instance { name, state, .. }: &Instance) -> String {
    let is_behind_edge = user.starts_with("edge:") && *state == InstanceState::Failed;
    if is_behind_edge { format!("{name} (failed starts)") } else { name.clone() }
}

/// Counts the instances that are old enough and have not refused the values.
const fn alive(all: &UserInstances) -> u64 {
    all.old_running + all.old_busy
}

fn millis(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}
