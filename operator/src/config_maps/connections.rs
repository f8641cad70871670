//! Connections to clusters. All `KvsConfigMap`s of a cluster share one, with one stream of changes: a node limits
//! the streams of a caller.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::{Stream, stream};
use kube::ResourceExt as _;
use kube::runtime::reflector::{ObjectRef, Store};
use kvs_client::{
    Acceptance, Client, ClientError, Follow, FollowEvent, Instance, Subscriber, SubscriberEvent,
};
use kvs_operator_core::config_map::{self, Hidden, OTHERS, Timestamps, USER};
use kvs_operator_core::crd::{ConfigSource, KvsConfigMap, ObjectKind, Site};
use kvs_operator_core::ready::ReadyCondition;
use tokio::sync::Mutex as AsyncMutex;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::copies::{self, Copies, Current};
use super::pods::{self, Pods, RecentNode};
use super::values::Keys;
use super::{SyncError, instances};
use crate::context::{self, Context};
use crate::nodes::{AUTH_DISABLED, ApiError, NodeApi};
use crate::observe::ClusterHandle;
use crate::run::MaybeReadable;
use crate::users::account;

/// Changes within this time are copied together.
const INTERVAL: Duration = Duration::from_secs(1);
/// New selections within this time are loaded together.
const SELECTION_DELAY: Duration = Duration::from_millis(100);
/// After a failed attempt, all `KvsConfigMap`s of the cluster report its error for this time.
const RETRY: Duration = Duration::from_secs(4);
/// How often to check whether the cluster still has a `KvsConfigMap`.
const IDLE_CHECK: Duration = Duration::from_mins(1);
/// Seconds for which a node may wait for what was read before. Between nodes in contact, that takes milliseconds.
const SESSION_WAIT: u32 = 1;

type Maps = Store<MaybeReadable<KvsConfigMap>>;
type Trigger = ObjectRef<MaybeReadable<KvsConfigMap>>;

/// Namespace and name of a `KvsCluster`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ClusterName {
    namespace: String,
    name: String,
}

impl ClusterName {
    fn of(map: &KvsConfigMap) -> Self {
        Self { namespace: map.namespace().unwrap_or_default(), name: map.spec.cluster.clone() }
    }
}

pub(super) struct Connections {
    maps: Maps,
    changed: UnboundedSender<Trigger>,
    clusters: Mutex<HashMap<ClusterName, Arc<AsyncMutex<Attempt>>>>,
}

/// The last attempt to connect to a cluster.
#[derive(Default)]
struct Attempt {
    connection: Option<Connection>,
    failure: Option<(Instant, ReadyCondition)>,
    /// Of the last connection. The next one continues its session and its stream.
    last: Option<Source>,
}

struct Connection {
    source: Source,
    scopes: Vec<String>,
    /// Follows the changes until it is dropped.
    _tasks: JoinSet<()>,
}

/// The node that the `KvsConfigMap`s of a cluster use.
#[derive(Clone)]
pub(super) struct Source {
    /// It has the rights that all of them need, and is replaced when the stream leaves a node that is cut off.
    client: watch::Receiver<Client>,
    pub(super) token: Option<String>,
    /// That of the user [`OTHERS`]. There is none without authentication, and no key is private then.
    other_token: Option<String>,
    pub(super) store: config_map::Store,
    pub(super) site: Option<Site>,
    pub(super) copies: Arc<Copies>,
    pub(super) recent_node: Arc<RecentNode>,
    /// Cancelled once the connection is no longer usable.
    end: CancellationToken,
}

impl Source {
    pub(super) fn client(&self) -> Client {
        self.client.borrow().clone()
    }

    /// The keys that must not get into a `ConfigMap` for their modes. A Secret may have all.
    pub(super) async fn hidden(
        &self,
        map: &KvsConfigMap,
        keys: &Keys,
    ) -> Result<Hidden, SyncError> {
        match &self.other_token {
            Some(token) if map.spec.kind == ObjectKind::ConfigMap => {
                let client = self.client().with_session_wait(SESSION_WAIT).with_optional_session();
                Box::pin(keys.hidden(&client, token, map)).await
            }
            _ => Ok(Hidden::default()),
        }
    }

    /// The values of a `KvsConfigMap` whose source is the cluster.
    pub(super) async fn current(
        &self,
        map: &KvsConfigMap,
    ) -> Result<(Keys, Arc<Current>), SyncError> {
        let client = self.client().with_session_wait(SESSION_WAIT).with_optional_session();
        let current = Box::pin(timeout(Copies::LOAD_TIMEOUT, self.copies.current(&client, map)));
        // A read from a frozen node must not delay the next connection.
        let text = match self.end.run_until_cancelled(current).await {
            Some(Ok(current)) => return current,
            Some(Err(_elapsed)) => return Err(copies::undelivered(map).into()),
            None => format!("the connection to {} has ended", map.spec.cluster),
        };
        Err(ReadyCondition::not_ready("ClusterUnreachable", text).into())
    }
}

impl Connections {
    /// Also returns the `KvsConfigMap`s whose keys changed.
    pub(super) fn new(maps: Maps) -> (Arc<Self>, impl Stream<Item = Trigger> + Send) {
        let (changed, mut receiver) = unbounded_channel();
        let changes = stream::poll_fn(move |context| receiver.poll_recv(context));
        (Arc::new(Self { maps, changed, clusters: Mutex::default() }), changes)
    }

    /// The number of such `KvsConfigMap`s, of all clusters.
    pub(super) fn count(&self, is_it: impl Fn(&KvsConfigMap) -> bool) -> usize {
        self.maps.state_filter(|map| map.0.as_ref().is_ok_and(&is_it)).len()
    }

    /// See [`config_map::other_writer`].
    pub(super) fn other_writer(
        &self,
        source: &Source,
        map: &KvsConfigMap,
    ) -> Option<ReadyCondition> {
        let all = maps_of(&self.maps, &ClusterName::of(map));
        config_map::other_writer(
            source.site.as_ref(),
            map,
            all.iter().filter_map(|map| map.0.as_ref().ok()),
        )
    }

    /// Connects to the cluster unless there is a connection. From then on, changes are followed.
    pub(super) async fn source(
        &self,
        ctx: &Context,
        map: &KvsConfigMap,
    ) -> Result<Source, SyncError> {
        let cluster = ClusterName::of(map);
        let attempt = self.attempt(&cluster);
        let mut attempt = attempt.lock().await;
        let maps = maps_of(&self.maps, &cluster);
        let scopes = config_map::scopes(maps.iter().filter_map(|map| map.0.as_ref().ok()));
        let usable = |one: &&Connection| !one.source.end.is_cancelled() && one.scopes == scopes;
        if let Some(connection) = attempt.connection.as_ref().filter(usable) {
            return Ok(connection.source.clone());
        }
        let lost = attempt.connection.take().is_some();
        if let Some((_, failure)) = attempt.failure.as_ref().filter(|(at, _)| at.elapsed() < RETRY)
        {
            return Err(failure.clone().into());
        }
        let last = attempt.last.clone();
        match Box::pin(self.connect(ctx, &cluster, scopes, last)).await {
            Ok(connection) => {
                let source = connection.source.clone();
                let last = Some(source.clone());
                *attempt = Attempt { connection: Some(connection), failure: None, last };
                Ok(source)
            }
            Err(error) => {
                if let SyncError::NotReady(ready) = &error {
                    attempt.failure = Some((Instant::now(), ready.clone()));
                }
                // Dropping the connection may have ended its follower before that could do this.
                if lost {
                    self.trigger(&maps);
                }
                Err(error)
            }
        }
    }

    /// Replaces the connection after an error that another one may solve.
    pub(super) async fn report(&self, map: &KvsConfigMap, error: &ClientError) {
        if error.problem().is_some_and(|problem| problem.status != 401 && problem.status < 500) {
            return;
        }
        let attempt = self.attempt(&ClusterName::of(map));
        if let Some(connection) = &attempt.lock().await.connection {
            connection.source.end.cancel();
        }
    }

    fn trigger(&self, maps: &[Arc<MaybeReadable<KvsConfigMap>>]) {
        for map in maps {
            // The controller ends before its tasks.
            let _ = self.changed.send(ObjectRef::from_obj(&**map));
        }
    }

    fn attempt(&self, cluster: &ClusterName) -> Arc<AsyncMutex<Attempt>> {
        let mut clusters = self.clusters.lock().unwrap_or_else(PoisonError::into_inner);
        clusters.entry(cluster.clone()).or_default().clone()
    }

    async fn connect(
        &self,
        ctx: &Context,
        cluster: &ClusterName,
        scopes: Vec<String>,
        last: Option<Source>,
    ) -> Result<Connection, SyncError> {
        let ClusterName { namespace, name } = cluster;
        let found = pods::cluster(ctx, namespace, name).await?;
        let node = pods::best_node(&found)?;
        let site = found.cluster.spec.site.clone();
        let refused = |error: ApiError| {
            let is_refused = error.problem().is_some_and(|problem| problem.status < 500);
            let reason = if is_refused { "Refused" } else { "ClusterUnreachable" };
            ReadyCondition::not_ready(reason, format!("{name}: {error}"))
        };
        let (user, others) = (found.names.at_site(USER), found.names.at_site(OTHERS));
        let token = authenticate(&node, &user, &scopes).await.map_err(refused)?;
        let other_scopes = config_map::scopes_of_others(&scopes);
        let other_token = authenticate(&node, &others, &other_scopes).await.map_err(refused)?;
        let (namespace, issuer) = (namespace.clone(), node.id());
        let pods = Pods {
            ctx: ctx.clone(),
            namespace,
            cluster: name.clone(),
            issuer,
            token: token.clone(),
        };
        let first = pods.endpoint(&found, &node)?;
        let mut client = first.client.clone();
        let store = store(&found, node.id());
        let mut copies: Arc<Copies> = Arc::default();
        // The values of an earlier store must not pass for those of this one.
        if let Some(last) = last.filter(|last| store.members.contains(&last.store.node)) {
            (client, copies) = (client.with_session_of(&last.client()), last.copies);
        }
        let mut follow =
            Follow::new(Arc::new(pods), &client.with_optional_session()).starting_at(first);
        open(&mut follow, &copies).await.map_err(|error| super::unavailable(name, &error))?;
        let (end, (sender, client)) = (CancellationToken::new(), watch::channel(client));
        let follower = Follower {
            cluster: cluster.clone(),
            maps: self.maps.clone(),
            copies: copies.clone(),
            changed: self.changed.clone(),
            client: sender,
            end: end.clone(),
        };
        let mut tasks = JoinSet::new();
        tasks.spawn(follower.run(follow));
        Ok(Connection {
            source: Source {
                client,
                token,
                other_token,
                store,
                site,
                copies,
                recent_node: Arc::default(),
                end,
            },
            scopes,
            _tasks: tasks,
        })
    }
}

/// Opens the stream, which begins with all keys.
async fn open(follow: &mut Follow, copies: &Copies) -> Result<(), ClientError> {
    let mut subscriber = copies.subscriber.lock().await;
    copies.reload(&mut subscriber);
    while follow.client().is_none() {
        if let SubscriberEvent::Stream(FollowEvent::Failed(error)) = subscriber.next(follow).await {
            return Err(error);
        }
    }
    follow.finish_start();
    Ok(())
}

fn maps_of(maps: &Maps, cluster: &ClusterName) -> Vec<Arc<MaybeReadable<KvsConfigMap>>> {
    let is_of_cluster = |map: &KvsConfigMap| {
        map.spec.cluster == cluster.name
            && map.metadata.namespace.as_deref().unwrap_or_default() == cluster.namespace
    };
    maps.state_filter(|map| map.0.as_ref().is_ok_and(is_of_cluster))
}

/// The store of a node.
fn store(cluster: &ClusterHandle, node: Uuid) -> config_map::Store {
    let member = cluster.snapshot.observed.members.values().filter(|member| member.node == node);
    let peers =
        member.flat_map(|member| member.peers.keys().filter(|peer| member.has_known(**peer)));
    let members = peers.copied().chain([node]).collect();
    config_map::Store { node, members, timestamps: Timestamps::new(), cursor: None }
}

/// Gives a user of the operator these scopes and no others, and returns a token for it. There is no token if
/// authentication is disabled.
async fn authenticate(
    node: &NodeApi<'_>,
    name: &str,
    scopes: &[String],
) -> Result<Option<String>, ApiError> {
    let found = match account::get(node, name).await {
        Err(error) if error.problem().is_some_and(|problem| problem.kind == AUTH_DISABLED) => {
            return Ok(None);
        }
        found => found?,
    };
    match found {
        None => account::create(node, name, scopes).await?,
        Some(user) if user.scopes != scopes => account::set_scopes(node, name, scopes).await?,
        Some(_) => {}
    }
    Ok(Some(account::issue(node, name, None).await?.token))
}

/// What advances a subscriber.
trait Events: Send {
    fn next_for(
        &mut self,
        subscriber: &mut Subscriber,
    ) -> impl Future<Output = SubscriberEvent> + Send;

    /// The stream, on which roll calls arrive.
    fn stream(&mut self) -> Option<&mut Follow>;
}

impl Events for Follow {
    async fn next_for(&mut self, subscriber: &mut Subscriber) -> SubscriberEvent {
        subscriber.next(self).await
    }

    fn stream(&mut self) -> Option<&mut Follow> {
        Some(self)
    }
}

/// Applies changes, and triggers the `KvsConfigMap`s whose keys they concern.
struct Follower {
    cluster: ClusterName,
    maps: Maps,
    copies: Arc<Copies>,
    changed: UnboundedSender<Trigger>,
    client: watch::Sender<Client>,
    end: CancellationToken,
}

impl Follower {
    async fn run(self, mut events: impl Events) {
        let mut subscriber = self.copies.subscriber.lock().await;
        // The new node may have other values, or the new token other rights.
        let mut due: HashSet<Trigger> = self.select(|_map| true).collect();
        let mut next = Instant::now() + INTERVAL;
        let mut idle_check = kvs_system::time::ticks(IDLE_CHECK);
        // The condition of each `KvsConfigMap` shows these.
        let state = |subscriber: &Subscriber| {
            (subscriber.is_whole(), subscriber.is_stale(), subscriber.newer_than_node().count())
        };
        loop {
            let before = state(&subscriber);
            tokio::select! {
                event = events.next_for(&mut subscriber) => {
                    let Some(concerned) = self.apply(event, &subscriber) else { break };
                    due.extend(concerned);
                    if state(&subscriber) != before {
                        due.extend(self.select(|_map| true));
                    }
                    if let Some(stream) = events.stream() {
                        subscriber.answer_roll_calls(stream, |instance| self.instances(&due, instance));
                    }
                }
                () = sleep_until(next), if !due.is_empty() => {
                    let names: HashSet<&str> = due.iter().map(|map| map.name.as_str()).collect();
                    self.copies.publish(&subscriber, |name| names.contains(name));
                    self.trigger(due.drain());
                    next = Instant::now() + INTERVAL;
                }
                () = self.copies.reselected.notified() => {
                    // Many are added together at the start, and each new selection begins a load.
                    sleep(SELECTION_DELAY).await;
                    subscriber.select(self.copies.selection());
                    let loaded = self.copies.publish(&subscriber, |_name| false);
                    self.trigger(self.select(|map| loaded.contains(&map.name_any())));
                }
                () = self.end.cancelled() => break,
                _ = idle_check.tick() => {
                    let names: HashSet<_> = self.select(|_map| true).map(|map| map.name).collect();
                    self.copies.retain(|name| names.contains(name));
                    if names.is_empty() {
                        break;
                    }
                }
            }
        }
        subscriber.select(self.copies.selection());
        drop(subscriber);
        self.end.cancel();
        sleep(INTERVAL).await;
        self.trigger(self.select(|_map| true));
    }

    /// Returns the `KvsConfigMap`s that an event concerns, or `None` after a failure. The next connection then finds the
    /// nodes anew, and gets a new token.
    fn apply(&self, event: SubscriberEvent, subscriber: &Subscriber) -> Option<Vec<Trigger>> {
        match event {
            SubscriberEvent::Loaded => {
                self.copies.publish(subscriber, |_name| false);
                return Some(self.select(|map| map.spec.source != ConfigSource::Files).collect());
            }
            SubscriberEvent::Changed(keys) if !keys.is_empty() => {
                return Some(
                    self.select(|map| keys.iter().any(|key| config_map::includes(map, key)))
                        .collect(),
                );
            }
            SubscriberEvent::Stream(FollowEvent::Connected(node)) => {
                self.client.send_modify(|client| *client = node.client.with_session_of(client));
            }
            SubscriberEvent::Stream(FollowEvent::Failed(_) | FollowEvent::StoreReplaced) => {
                return None;
            }
            _ => {}
        }
        Some(Vec::new())
    }

    /// Each `KvsConfigMap` that copies keys into an object. Those that are `due` have yet to get a change.
    fn instances(
        &self,
        due: &HashSet<Trigger>,
        own: &dyn Fn(Acceptance) -> Instance,
    ) -> Vec<Instance> {
        let maps = maps_of(&self.maps, &self.cluster);
        let describe = |readable: &Arc<MaybeReadable<KvsConfigMap>>| {
            let (map, is_due) =
                (readable.0.as_ref().ok()?, due.contains(&ObjectRef::from_obj(&**readable)));
            let acceptance = if is_due {
                Some(Acceptance::Pending)
            } else {
                self.copies.acceptance(&map.name_any())
            };
            instances::describe(map, acceptance, own, context::now())
        };
        maps.iter().filter_map(describe).collect()
    }

    fn select(&self, is_it: impl Fn(&KvsConfigMap) -> bool) -> impl Iterator<Item = Trigger> {
        let maps = maps_of(&self.maps, &self.cluster).into_iter();
        maps.filter(move |map| map.0.as_ref().is_ok_and(&is_it))
            .map(|map| ObjectRef::from_obj(&*map))
    }

    fn trigger(&self, maps: impl IntoIterator<Item = Trigger>) {
        for map in maps {
            // The controller ends before its tasks.
            let _ = self.changed.send(map);
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use futures_util::StreamExt as _;
    use http::StatusCode;
    use kube::runtime::{reflector, watcher};
    use kvs_client::{Endpoint, WatchUpdate};
    use serde_json::json;
    use tokio::sync::mpsc::UnboundedReceiver;

    use super::*;
    use crate::context::tests::{answer, test_context};

    // No request is sent to these.
    const FIRST: &str = "http://127.0.0.1:9/";
    const SECOND: &str = "http://127.0.0.1:9/second";

    fn client(url: &str) -> Client {
        Client::new(url, None).unwrap()
    }

    /// A store with `KvsConfigMap`s of clusters and prefixes, each named after its prefix.
    fn maps(all: &[(&str, &str)]) -> Maps {
        let (maps, mut writer) = reflector::store();
        for (cluster, prefix) in all {
            let map = json!({
                "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsConfigMap",
                "metadata": { "name": prefix, "namespace": "a" },
                "spec": { "cluster": cluster, "prefix": prefix },
            });
            let map = serde_json::from_value(map).unwrap();
            writer.apply_watcher_event(&watcher::Event::Apply(map));
        }
        maps
    }

    /// Gives the cluster of a `KvsConfigMap` a connection that has no stream of changes.
    pub(in crate::config_maps) async fn connect(
        connections: &Connections,
        map: &KvsConfigMap,
        client: Client,
    ) -> Source {
        let source = Source {
            client: watch::channel(client).1,
            token: None,
            other_token: None,
            store: config_map::Store {
                node: Uuid::nil(),
                members: [].into(),
                timestamps: Timestamps::new(),
                cursor: None,
            },
            site: None,
            copies: Arc::default(),
            recent_node: Arc::default(),
            end: CancellationToken::new(),
        };
        connections.attempt(&ClusterName::of(map)).lock().await.connection =
            Some(Connection { source: source.clone(), scopes: Vec::new(), _tasks: JoinSet::new() });
        source
    }

    fn follower(maps: Maps) -> (Follower, UnboundedReceiver<Trigger>) {
        let (changed, receiver) = unbounded_channel();
        let cluster = ClusterName { namespace: "a".into(), name: "db".into() };
        let (copies, client) = (Arc::default(), watch::Sender::new(client(FIRST)));
        let end = CancellationToken::new();
        (Follower { cluster, maps, copies, changed, client, end }, receiver)
    }

    impl Events for UnboundedReceiver<SubscriberEvent> {
        async fn next_for(&mut self, _subscriber: &mut Subscriber) -> SubscriberEvent {
            self.recv().await.unwrap()
        }

        fn stream(&mut self) -> Option<&mut Follow> {
            None
        }
    }

    fn change(key: &str) -> SubscriberEvent {
        SubscriberEvent::Changed(vec![key.to_owned()])
    }

    async fn receive(receiver: &mut UnboundedReceiver<Trigger>, count: usize) -> Vec<String> {
        let mut names = Vec::new();
        for _ in 0..count {
            names.push(receiver.recv().await.unwrap().name);
        }
        names.sort_unstable();
        names
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_triggers_the_config_maps_that_include_it() {
        let (follower, mut triggered) =
            follower(maps(&[("db", "shop"), ("db", "home"), ("other", "away")]));
        let (sender, events) = unbounded_channel();
        let end = follower.end.clone();
        let current = follower.client.subscribe();
        current.borrow().join_session("seen");
        let mut tasks = JoinSet::new();
        tasks.spawn(follower.run(events));
        // A new connection may have missed changes.
        assert_eq!(receive(&mut triggered, 2).await, ["home", "shop"]);
        let began = Instant::now();
        for key in ["shop/a", "away/a", "shop/b", "shop/a", "shopping/a"] {
            sender.send(change(key)).unwrap();
        }
        assert_eq!(receive(&mut triggered, 1).await, ["shop"]);
        assert!(began.elapsed() <= INTERVAL, "{:?}", began.elapsed());
        sender.send(change("home/a")).unwrap();
        assert_eq!(receive(&mut triggered, 1).await, ["home"]);
        let report = |event| sender.send(SubscriberEvent::Stream(event)).unwrap();
        report(FollowEvent::Update(WatchUpdate::CutOff(Duration::ZERO)));
        // Reads follow the stream to a better node, in the same session and without a new connection.
        report(FollowEvent::Leaving);
        report(FollowEvent::Connected(Endpoint::new("", client(SECOND))));
        sender.send(SubscriberEvent::Loaded).unwrap();
        assert_eq!(receive(&mut triggered, 2).await, ["home", "shop"]);
        assert_eq!(current.borrow().base_url().as_str(), SECOND);
        assert_eq!(current.borrow().session().as_deref(), Some("seen"));
        assert!(!end.is_cancelled());
        report(FollowEvent::Failed(ClientError::Token));
        assert_eq!(receive(&mut triggered, 2).await, ["home", "shop"]);
        tasks.join_all().await;
        assert!(end.is_cancelled() && triggered.recv().await.is_none());
    }

    #[tokio::test]
    async fn all_config_maps_learn_that_their_cluster_is_away() {
        let absent =
            json!({ "kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404 });
        let ctx = test_context(move |_request| {
            std::future::ready(Ok(answer(StatusCode::NOT_FOUND, &absent)))
        });
        let maps = maps(&[("db", "shop"), ("db", "home")]);
        let (connections, changed) = Connections::new(maps.clone());
        let map = maps.state()[0].0.clone().unwrap();
        connect(&connections, &map, client(FIRST)).await.end.cancel();
        assert!(connections.source(&ctx, &map).await.is_err());
        let mut names: Vec<_> = changed.take(2).map(|trigger| trigger.name).collect().await;
        names.sort_unstable();
        assert_eq!(names, ["home", "shop"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_cluster_without_config_maps_is_not_followed() {
        let (follower, mut triggered) = follower(maps(&[("other", "away")]));
        let (_sender, events) = unbounded_channel();
        follower.run(events).await;
        assert!(triggered.recv().await.is_none());
    }
}
