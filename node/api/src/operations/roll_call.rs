//! Roll calls: who may start and read one, and under which user a client counts.

use kvs_client::{
    ANY_EDGE, CONFIG_MAPS_USER, Instance, InstanceState, RollCall, RollCallAnswer, RollCallNode,
    RollCallRequest,
};
use kvs_core::{Key, NodeId, Prefix, Right};
use kvs_runtime::database::roll_calls::{Answer, Client, Listener, RollCalls, Tally};
use kvs_storage::caller::Caller;
use kvs_storage::records::View;
use kvs_storage::store::StoreError;

use super::deployment::delivery;
use super::hub::InvitedCaller;
use super::{Context, Denial, Error, TooManyRequests, scopes};

/// The users of a request for a call, and those of an edge, each of which may have two instances.
const MAX_USERS: usize = 100;
const MAX_PREFIXES: usize = 100;
/// The maximum length of a host name. Longer names of instances and users are truncated.
const MAX_NAME_BYTES: usize = 253;
const MAX_PATH_BYTES: usize = 1_024;
/// The JSON of `min_uptime`, which every node stores.
const MAX_REQUEST_BYTES: usize = 16 << 10;

pub(crate) async fn start(
    context: &Context,
    prefix: Prefix,
    RollCallRequest { min_uptime }: RollCallRequest,
) -> Result<RollCall, Error> {
    let key = checked_prefix(context, prefix.clone())?;
    let bytes = serde_json::to_vec(&min_uptime).map_or(0, |json| json.len());
    if min_uptime.len() > MAX_USERS || bytes > MAX_REQUEST_BYTES {
        return Err(Error::Content(format!(
            "min_uptime has at most {MAX_USERS} names of users, and {MAX_REQUEST_BYTES} bytes"
        )));
    }
    // The OpenAPI document has only signed integers.
    if min_uptime.values().any(|&millis| i64::try_from(millis).is_err()) {
        return Err(Error::Content(format!("min_uptime is at most {} milliseconds", i64::MAX)));
    }
    let (database, user) = (context.database(), user_of(&context.caller));
    let admitted = database.roll_calls().admit(&user, database.uptime());
    admitted
        .map_err(|exceeded| TooManyRequests::new("roll calls", RollCalls::limit(), exceeded))?;
    let id = context.node.start_roll_call(&user, vec![key.to_string()], min_uptime);
    read(context, prefix, id).await
}

pub(crate) async fn read(context: &Context, prefix: Prefix, id: String) -> Result<RollCall, Error> {
    let prefix = checked_prefix(context, prefix)?;
    let found = context.node.roll_call(&id).await?;
    let found = found.filter(|(call, _)| call.prefixes == [prefix.as_str()]);
    let (call, mut tallies) = found.ok_or(Error::NoRule("roll call with this id"))?;
    let (mut nodes, mut of_members) = (Vec::new(), Vec::new());
    for member in delivery::members(context).await? {
        let tally = tallies.remove(&NodeId::new(member.id));
        let uptime = tally.as_ref().map(|tally| tally.uptime);
        nodes.push(RollCallNode { name: member.name, reachable: member.reachable, uptime });
        of_members.extend(tally);
    }
    let mut users = Tally::sum(of_members);
    let complete = nodes.iter().all(|node| node.uptime.is_some() || !node.reachable)
        && users.values().all(|user| user.silent == 0);
    let describing = context.database().view(&context.caller, move |view| {
        for instance in users.values_mut().flat_map(|user| &mut user.instances) {
            if let Some(path) = instance.path.take() {
                instance.path = may_see(view, &path)?.then_some(path);
            }
            for read in &mut instance.prefixes {
                if read.len() > prefix.as_str().len() && !may_see(view, read)? {
                    prefix.as_str().clone_into(read);
                }
            }
        }
        let deployment = call.deployment.clone();
        let deployment = if view.may_read_metadata(&prefix)? { deployment } else { None };
        Ok(RollCall { id, prefix: prefix.to_string(), deployment, complete, nodes, users })
    });
    Ok(describing.await?)
}

/// Makes a client that waits for changes a part of roll calls.
pub(crate) fn listen<'a>(
    context: &Context,
    prefixes: impl IntoIterator<Item = &'a str>,
    answers: bool,
) -> Listener {
    let readable = prefixes.into_iter().filter(|prefix| may_follow(&context.caller, prefix));
    let (user, prefixes) = (user_of(&context.caller), readable.map(str::to_owned).collect());
    context.database().roll_calls().listen(Client { user, prefixes, answers, ..Client::default() })
}

pub(crate) async fn answer(context: &mut Context, answer: RollCallAnswer) -> Result<(), Error> {
    scopes::check_rights(&context.caller, &[Right::Read])?;
    let RollCallAnswer { call, mut instances } = answer;
    for instance in &mut instances {
        limit(instance, &context.caller);
    }
    let own = user_of(&context.caller);
    let answer = match instances.as_slice() {
        [Instance { user: None, prefixes, .. }] if prefixes.is_empty() => {
            return Err(Error::Content(
                "`prefixes` has none that your scopes let you read".to_owned(),
            ));
        }
        [Instance { user: None, .. }] => {
            let instances = instances.into_iter().map(|instance| (own.clone(), instance)).collect();
            Answer { asked: own, edge: None, instances }
        }
        _ if is_operator(&context.caller) => {
            Answer { asked: own, edge: None, instances: by_user("configmap:", instances) }
        }
        _ => of_edge(&InvitedCaller::new(context)?, instances)?,
    };
    let calls = context.database().roll_calls();
    match (call, answer.instances.as_slice()) {
        (Some(id), _) => {
            let finishing = context.database().lifecycle().finishing_requests();
            finishing.run_until_cancelled(calls.count(&id, answer)).await;
        }
        (None, [(user, instance)])
            if instance.state == InstanceState::Failed && answer.edge.is_none() =>
        {
            calls.note_failed_start(user.clone(), instance.clone());
        }
        (None, _) => return Err(Error::Content("only a failed start needs no `call`".to_owned())),
    }
    Ok(())
}

/// An edge counts once for each of its users, and under the name that its hub knows.
fn of_edge(edge: &InvitedCaller<'_>, mut instances: Vec<Instance>) -> Result<Answer, Error> {
    instances.truncate(2 * MAX_USERS);
    let name = edge.instance_name(instances.first().map(|first| &first.name))?;
    for instance in &mut instances {
        instance.name.clone_from(&name);
        // The edges of an edge count together with its own users.
        instance.user =
            instance.user.take().map(|user| user.trim_start_matches("edge:").to_owned());
    }
    let mut instances = by_user("edge:", instances);
    let kind = |(user, it): &(String, Instance)| (user.clone(), it.state == InstanceState::Failed);
    instances.sort_by_key(|entry| (kind(entry), entry.1.state));
    instances.dedup_by_key(|entry| kind(entry));
    Ok(Answer {
        asked: ANY_EDGE.to_owned(),
        edge: (!instances.is_empty()).then_some(name),
        instances,
    })
}

fn by_user(start: &str, instances: Vec<Instance>) -> Vec<(String, Instance)> {
    let with_user = |mut it: Instance| Some((format!("{start}{}", it.user.take()?), it));
    instances.into_iter().filter_map(with_user).collect()
}

/// Shortens instead of refusing, since an instance whose answers are refused would look dead.
fn limit(instance: &mut Instance, caller: &Caller) {
    for name in instance.user.iter_mut().chain([&mut instance.name]) {
        // In JSON, each of these would take six times the room that a tally counts for it.
        *name = name.replace(|it: char| it.is_ascii_control(), "?");
        name.truncate(name.floor_char_boundary(MAX_NAME_BYTES));
    }
    instance.prefixes.retain(|prefix| may_follow(caller, prefix));
    instance.prefixes.truncate(MAX_PREFIXES);
    instance.path.take_if(|path| path.len() > MAX_PATH_BYTES || path.contains(char::is_control));
}

fn checked_prefix(context: &Context, prefix: Prefix) -> Result<Key, Error> {
    // The result has the names of users and machines.
    if context.caller.is_anonymous() {
        return Err(Denial::MissingCredentials.into());
    }
    let Prefix::Under(key) = prefix else {
        return Err(Error::Content("a roll call needs a prefix".into()));
    };
    scopes::check_rights_on(&context.caller, &[Right::Read], &key)?;
    Ok(key)
}

/// The audit log has the same names for callers without a user.
fn user_of(caller: &Caller) -> String {
    let without_user = if caller.is_local_admin() { "socket" } else { "anonymous" };
    caller.authenticated().map_or(without_user, |user| user.name.as_str()).to_owned()
}

/// The name of its user ends with that of the site, if it has one.
fn is_operator(caller: &Caller) -> bool {
    let name = caller.authenticated().map(|user| user.name.as_str());
    caller.is_unrestricted()
        || name.and_then(|name| name.split('.').next()) == Some(CONFIG_MAPS_USER)
}

fn may_follow(caller: &Caller, prefix: &str) -> bool {
    let prefix =
        if prefix.is_empty() { Ok(Prefix::Root) } else { Key::client(prefix).map(Prefix::Under) };
    prefix.is_ok_and(|prefix| scopes::check_reads_within(caller, &prefix).is_ok())
}

/// A path ends with fields, so any value on its way can be the one that has them.
fn may_see(view: &View<'_>, path: &str) -> Result<bool, StoreError> {
    let ends = path.match_indices('/').map(|(end, _)| end).chain([path.len()]);
    let keys: Vec<Key> = ends.map_while(|end| Key::client(&path[..end]).ok()).collect();
    let Some(longest) = keys.last() else { return Ok(false) };
    Ok(view.may_read_metadata(longest)? && !keys.iter().any(|key| view.hides(key)))
}
