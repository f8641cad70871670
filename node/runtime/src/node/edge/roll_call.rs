//! Answers a roll call of the hub with the result of one at this edge. The edge counts as one instance for each local user.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_client::{Client, Instance, InstanceState, RollCallAnswer, UserInstances};
use kvs_edge::is_within;
use kvs_edge::mirror::Mirror;
use kvs_edge::roll_call::Call;
use kvs_edge::status::Direction;
use tokio::time::{Instant, sleep};

use super::host::MirrorHost;
use crate::database::roll_calls::Tally;
use crate::node::Node;

/// Half of the time for which the caller at the hub waits.
const PATIENCE: Duration = Duration::from_secs(4);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The user of the calls that the hub causes. No user of the edge has an empty name.
const HUB: &str = "";

/// Answers the calls that the last step of the mirror has received. The mirror goes on meanwhile.
pub(super) fn answer_calls(node: &Arc<Node>, mirror: &mut Mirror<MirrorHost>) {
    for (Call { id, prefixes: called }, hub) in mirror.host.take_calls() {
        let pulled = mirror.state().status.in_direction(Direction::Pull);
        let pulled: Vec<String> = pulled.map(|at| at.prefix.clone()).collect();
        let inner = |one: &[String], other: &[String]| -> Vec<String> {
            one.iter().filter(|it| other.iter().any(|at| is_within(it, at))).cloned().collect()
        };
        let mut prefixes = [inner(&called, &pulled), inner(&pulled, &called)].concat();
        prefixes.dedup();
        let has_stored = called.iter().all(|prefix| mirror.has_stored_all_of(prefix));
        let answering = answer(node.clone(), hub, (id, prefixes), pulled, has_stored);
        node.database.lifecycle().spawn_until_stop(answering);
    }
}

async fn answer(
    node: Arc<Node>,
    hub: Client,
    (id, prefixes): (String, Vec<String>),
    pulled: Vec<String>,
    has_stored: bool,
) {
    let mut instances = Vec::new();
    for (user, all) in hold(&node, prefixes.clone()).await {
        for mut instance in representatives(all.instances) {
            // Its instances have answered for older values than the hub means.
            if !has_stored
                && matches!(instance.state, InstanceState::Running | InstanceState::Refusing)
            {
                instance = Instance {
                    state: InstanceState::Busy,
                    uptime: instance.uptime,
                    ..Instance::default()
                };
            }
            // The names of local keys are not the business of the hub.
            instance.path.take_if(|path| !pulled.iter().any(|at| is_within(path, at)));
            let (name, user) = (node.database.name(), Some(user.clone()));
            instances.push(Instance { name, user, prefixes: prefixes.clone(), ..instance });
        }
    }
    hub.answer_roll_call(&RollCallAnswer { call: Some(id), instances }).await;
}

async fn hold(node: &Node, prefixes: Vec<String>) -> BTreeMap<String, UserInstances> {
    let (id, end) =
        (node.start_roll_call(HUB, prefixes, BTreeMap::new()), Instant::now() + PATIENCE);
    loop {
        sleep(CHECK_INTERVAL).await;
        let Ok(Some((_, tallies))) = node.roll_call(&id).await else { return BTreeMap::new() };
        let has_all = node.present_members().iter().all(|member| tallies.contains_key(member));
        let users = Tally::sum(tallies.into_values());
        if end <= Instant::now() || has_all && users.values().all(|user| user.silent == 0) {
            return users;
        }
    }
}

/// The instance that stands for the living ones, and the latest failed start. One refusal outweighs all others, and otherwise
/// the oldest running instance counts.
fn representatives(instances: Vec<Instance>) -> impl Iterator<Item = Instance> {
    use InstanceState::{Busy, Failed, Refusing, Running};
    let (failed, living): (Vec<_>, Vec<_>) =
        instances.into_iter().partition(|it| it.state == Failed);
    let weight =
        |it: &Instance| ([Refusing, Running, Busy].map(|state| it.state == state), it.uptime);
    living.into_iter().max_by_key(weight).into_iter().chain(failed.into_iter().next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_refusal_outweighs_all_and_an_old_failure_hides_nothing() {
        use InstanceState::{Busy, Failed, Refusing, Running, Unknown};
        let of = |all: &[(InstanceState, u64)]| {
            let all = all.iter().map(|&(state, uptime)| Instance {
                state,
                uptime,
                ..Instance::default()
            });
            representatives(all.collect()).map(|it| (it.state, it.uptime)).collect::<Vec<_>>()
        };
        assert_eq!(of(&[(Refusing, 1), (Running, 9)]), [(Refusing, 1)]);
        assert_eq!(
            of(&[(Failed, 0), (Busy, 9), (Running, 5), (Running, 1)]),
            [(Running, 5), (Failed, 0)]
        );
        assert_eq!(of(&[(Busy, 0), (Unknown, 0)]), [(Busy, 0)]);
        assert_eq!(of(&[]), []);
    }
}
