//! What one node has counted in a roll call, and the sum of all nodes. There is no I/O here.

use std::collections::BTreeMap;

use kvs_client::{Instance, InstanceState, UserInstances};
use kvs_edge::overlap;
use kvs_storage::records::roll_calls::Call;
use serde::{Deserialize, Serialize};

/// The instances that are listed for each user.
pub(super) const LISTED: usize = 100;
const LISTED_PREFIXES: usize = 3;
/// The bytes of all rows of a tally, which has to fit into a record however many users there are. Half of them are kept
/// for refusals.
const MAX_ROW_BYTES: usize = 512 << 10;
/// Any reader can answer, and each answer is replicated.
const MAX_ROW_BYTES_OF_USER: usize = 32 << 10;
/// An edge names its users itself. The users that a call names count in any case.
const MAX_USERS: usize = 2_000;
/// What a row takes besides its texts.
const ROW_BYTES: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The id of its call, since a slot may still have the tally of an earlier one.
    #[serde(default)]
    pub(crate) call: String,
    /// The milliseconds for which the node had been running when it began to ask.
    pub uptime: u64,
    users: BTreeMap<String, UserInstances>,
    /// For each user, the questions minus the answers. Behind a load balancer, only the sum of all nodes means something.
    awaited: BTreeMap<String, i64>,
    #[serde(skip)]
    row_bytes: usize,
}

impl Tally {
    pub(super) fn of(call: &Call) -> Self {
        Self { call: call.id.clone(), ..Self::default() }
    }

    /// The instances that all of these nodes have counted.
    pub fn sum(tallies: impl IntoIterator<Item = Self>) -> BTreeMap<String, UserInstances> {
        let mut sum = Self::default();
        for tally in tallies {
            tally.awaited.iter().for_each(|(user, count)| sum.await_answers(user, *count));
            for (user, instances) in tally.users {
                add(sum.users.entry(user).or_default(), instances);
            }
        }
        for (user, count) in sum.awaited.into_iter().filter(|(_, count)| *count > 0) {
            sum.users.entry(user).or_default().silent = count.unsigned_abs();
        }
        sum.users
    }

    pub(super) fn await_answers(&mut self, user: &str, count: i64) {
        let awaited = self.awaited.entry(user.to_owned()).or_default();
        *awaited = awaited.saturating_add(count);
    }

    /// Ignores an instance that reads none of the keys of the call.
    pub(super) fn count(&mut self, call: &Call, user: &str, mut instance: Instance) {
        instance.prefixes.retain(|prefix| concerns(call, prefix));
        instance.prefixes.truncate(LISTED_PREFIXES);
        let has_room = self.users.len() < MAX_USERS
            || self.users.contains_key(user)
            || call.min_uptime.contains_key(user);
        if instance.prefixes.is_empty() || !has_room {
            return;
        }
        let is_old = call.min_uptime.get(user).is_none_or(|least| instance.uptime >= *least);
        let is = |state| u64::from(instance.state == state);
        let mut one = UserInstances {
            running: is(InstanceState::Running),
            busy: is(InstanceState::Busy),
            refusing: is(InstanceState::Refusing),
            failed: is(InstanceState::Failed),
            unknown: is(InstanceState::Unknown),
            ..UserInstances::default()
        };
        if is_old {
            (one.old_running, one.old_busy) = (one.running, one.busy);
        }
        let room = if one.refusing + one.failed > 0 { MAX_ROW_BYTES } else { MAX_ROW_BYTES / 2 };
        one.instances.extend((self.row_bytes < room).then_some(instance));
        let all = self.users.entry(user.to_owned()).or_default();
        self.row_bytes -= bytes(all);
        add(all, one);
        while bytes(all) > MAX_ROW_BYTES_OF_USER {
            all.instances.pop();
        }
        self.row_bytes += bytes(all);
    }
}

/// Whether a reader of this prefix, which is empty for the root, may have keys of the call.
pub(super) fn concerns(call: &Call, prefix: &str) -> bool {
    prefix.is_empty() || call.prefixes.iter().any(|called| overlap(called, prefix))
}

fn add(all: &mut UserInstances, more: UserInstances) {
    for (count, more) in [
        (&mut all.running, more.running),
        (&mut all.busy, more.busy),
        (&mut all.refusing, more.refusing),
        (&mut all.failed, more.failed),
        (&mut all.unknown, more.unknown),
        (&mut all.old_running, more.old_running),
        (&mut all.old_busy, more.old_busy),
    ] {
        *count = count.saturating_add(more);
    }
    for instance in more.instances {
        // Unknown clients have no names that would tell their rows apart.
        if instance.state != InstanceState::Unknown || !all.instances.contains(&instance) {
            let at = all.instances.partition_point(|other| rank(other) <= rank(&instance));
            all.instances.insert(at, instance);
            all.instances.truncate(LISTED);
        }
    }
}

/// Of the failed starts, a rollout needs the latest ones.
fn rank(instance: &Instance) -> (InstanceState, Option<u64>, &str) {
    let failed_since = instance.age.filter(|_| instance.state == InstanceState::Failed);
    (instance.state, failed_since, &instance.name)
}

fn bytes(user: &UserInstances) -> usize {
    user.instances.iter().map(row_bytes).sum()
}

pub(super) fn row_bytes(row: &Instance) -> usize {
    let texts = row.prefixes.iter().chain(&row.path).chain([&row.name]);
    ROW_BYTES + texts.map(String::len).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call() -> Call {
        let min_uptime = [("shop".to_owned(), 30)].into();
        Call { prefixes: vec!["shop/main".to_owned()], min_uptime, ..Call::default() }
    }

    fn instance(name: impl std::fmt::Display, prefix: &str, state: InstanceState) -> Instance {
        let prefixes = vec!["other".to_owned(), prefix.to_owned()];
        Instance { name: name.to_string(), prefixes, state, uptime: 30, ..Instance::default() }
    }

    #[test]
    fn counts_are_exact_and_refusals_are_listed_first() {
        let mut tallies = [Tally::default(), Tally::default()];
        for number in 0..300 {
            let running = instance(number, "shop", InstanceState::Running);
            let running = Instance { uptime: 29 + number % 3, ..running };
            tallies[usize::from(number < 120)].count(&call(), "shop", running);
        }
        tallies[1].count(&call(), "shop", instance("z", "shop/main/a", InstanceState::Refusing));
        tallies[1].count(&call(), "shop", instance("y", "shop/canary", InstanceState::Refusing));
        let shop = &Tally::sum(tallies)["shop"];
        assert_eq!((shop.running, shop.old_running, shop.refusing), (300, 200, 1));
        assert_eq!(shop.instances.len(), LISTED);
        assert_eq!(
            (&*shop.instances[0].name, &*shop.instances[0].prefixes[0]),
            ("z", "shop/main/a")
        );
    }

    #[test]
    fn an_answer_at_one_node_settles_the_question_of_another() {
        let (mut asking, mut counting) = (Tally::default(), Tally::default());
        asking.await_answers("shop", 2);
        counting.await_answers("shop", -1);
        assert_eq!(Tally::sum([counting.clone()]), [].into());
        assert_eq!(Tally::sum([asking, counting])["shop"].silent, 1);
    }

    #[test]
    fn many_users_fit_into_a_record_and_leave_room_for_refusals() {
        let mut tally = Tally::default();
        for number in 0..10_000 {
            let running = instance("n".repeat(250), "", InstanceState::Running);
            tally.count(&call(), &format!("user-{}", number % 200), running);
        }
        tally.count(&call(), "last", instance("a", "", InstanceState::Refusing));
        assert!(serde_json::to_vec(&tally).unwrap().len() < MAX_ROW_BYTES);
        assert_eq!((tally.users["user-7"].running, tally.users["last"].instances.len()), (50, 1));
    }

    #[test]
    fn no_client_can_make_a_tally_large() {
        let (mut tally, long) = (Tally::default(), format!("shop/main/{}", "k".repeat(1_000)));
        let size = |tally: &Tally| serde_json::to_vec(tally).unwrap().len();
        for number in 0..100 {
            tally.count(&call(), "bi", instance(number, &long, InstanceState::Refusing));
        }
        assert!(size(&tally) < 40_000 && tally.users["bi"].refusing == 100, "{}", size(&tally));
        for user in (0..10_000).map(|number| format!("edge:{number}")).chain(["shop".to_owned()]) {
            tally.count(&call(), &user, instance("a", "", InstanceState::Running));
        }
        assert!(size(&tally) < 1 << 20 && tally.users["shop"].running == 1, "{}", size(&tally));
    }
}
