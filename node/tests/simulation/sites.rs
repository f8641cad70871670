//! Clusters of several sites: the laws of all other trials, and those that only links can break.
//!
//! One more law holds in every trial: no hello over a link makes a node with data start over ([`World::decide_start_over`]).

use std::time::Duration;

use kvs_core::engine::{Input, Phase, SiteConnection};
use kvs_core::{Body, Command, ContentType, Key, RecordId, Timestamp, Value, VersionId};
use kvs_storage::writer::Write;
use rand::{Rng as _, RngExt as _};
use uuid::Uuid;

use crate::links::{Shape, site_name};
use crate::seeds::each_seed;
use crate::sessions::{Client, SESSION_WAIT};
use crate::trials::{TOMBSTONE_RETENTION, check};
use crate::world::World;
use crate::{conflicts, fields, ledger, sessions, stale_nodes, watchers};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const HEALING_TIME: Duration = Duration::from_mins(3);

fn with_any_sites(name: &str, retention: Duration, trial: fn(World) -> Result<String, String>) {
    each_seed(name, 20, |seed| trial(World::with_any_sites(seed, retention)?));
}

impl World {
    /// A write of 256 bytes that do not compress, to a key of its own.
    fn new_value(&mut self) -> Write {
        let mut value = vec![0; 256];
        self.rng.fill_bytes(&mut value);
        let uuid = Uuid::from_u128(self.rng.random());
        let body = Body::Value(Value::plain(ContentType::JSON, value.into()));
        let record = RecordId::value(Key::client(&format!("v/{}", self.rng.next_u64())).unwrap());
        Write { record, command: Command::put(body, VersionId::new(uuid)) }
    }

    pub(crate) fn write_new_value(&mut self, at: usize) -> Vec<u8> {
        let Write { record, command } = self.new_value();
        self.write(at, &record, command);
        record.encode()
    }

    pub(crate) fn has(&self, at: usize, row: &[u8]) -> bool {
        ledger::head(&*self.machines[at].disk, row).is_some()
    }

    fn is_everywhere(&self, row: &[u8]) -> bool {
        self.members().all(|(machine, _)| ledger::head(&*machine.disk, row).is_some())
    }

    /// Waits until all members have purged everything that was deleted so far.
    fn run_until_purged(&mut self) -> Result<(), String> {
        let now = Timestamp::at(self.wall(0));
        self.run_until("the purge horizon rises", SECOND, |world| {
            world.members().all(|(_, node)| node.peer_check().watermarks.purge_horizon > now)
        })
    }

    /// Only at a node that knows the other nodes of its site. Forgetting a member gives up what only that member knew,
    /// which may be that it has admitted another one: no proof can cover a node that nobody has heard of.
    fn forget_lost_members_of_site(&mut self, at: usize) {
        let (Some(status), Some(site)) = (self.status(at), self.machines[at].site) else { return };
        if self.ids_at(site).iter().any(|id| status.members.get(*id).is_none()) {
            return;
        }
        for member in status.members.at_site(&site_name(site)) {
            if !self.ids_at(site).contains(&member.node) {
                self.forget(at, member.node);
            }
        }
    }

    fn ids_at(&self, site: usize) -> Vec<kvs_core::NodeId> {
        self.machines_at(site).map(|at| self.machines[at].disk_id()).collect()
    }
}

#[test]
fn no_fault_loses_a_write_or_brings_a_delete_back() {
    with_any_sites("sites-trouble", TOMBSTONE_RETENTION, |mut world| {
        for _ in 0..4 {
            world.change_cuts();
            world.run_with_clients(8 * SECOND, true);
            // Time for a wrong proof to purge tombstones, while no write hides what comes back.
            let pause = SECOND * world.rng.random_range(0..20);
            world.run(pause);
        }
        check(&mut world, HEALING_TIME)?;
        world.run_until_purged()?;
        Ok(format!("{} writes, {:?}", world.ledger.len(), world.bytes))
    });
}

#[test]
fn a_proof_is_true_while_members_join_leave_and_are_forgotten_in_partitions() {
    with_any_sites("sites-proofs", TOMBSTONE_RETENTION, |mut world| {
        let mut rows = Vec::new();
        for _ in 0..120 {
            let at = world.rng.random_range(0..world.machines.len());
            match world.rng.random_range(0..40) {
                0..4 => world.change_site_cuts(),
                4..7 => world.change_cuts(),
                7 if world.are_all_serving() => drop(world.lose_disk(at)),
                8 if world.are_all_serving() && world.can_leave(at) => world.leave(at),
                9 => world.crash(at),
                10..16 => world.forget_lost_members_of_site(at),
                _ if world.has_left(at) => drop(world.step(at, Input::Rejoin)),
                _ if world.phase(at) == Some(Phase::Serving) && !world.refuses_writes(at) => {
                    rows.push(world.write_new_value(at));
                }
                _ => {}
            }
            world.start_within(at, 3 * SECOND);
            world.run(SECOND / 2);
            check_proofs(&world, &rows)?;
        }
        Ok(format!("{} writes", rows.len()))
    });
}

/// Each node has every version up to its watermark, unless a lost disk was the only one that was sure to have it.
pub(crate) fn check_proofs(world: &World, rows: &[Vec<u8>]) -> Result<(), String> {
    for (machine, node) in world.members().filter(|(_, node)| node.peer_check().has_data) {
        let claimed = node.peer_check().watermarks.replicated_up_to;
        for row in rows.iter().filter(|row| ledger::head(&*machine.disk, row).is_none()) {
            if let Some(head) = world.ledger.last_kept(row).filter(|head| head.timestamp <= claimed)
            {
                let error = format!("{} has proof up to {claimed:?}, but lacks {head:?}", node.id);
                return Err(world.with_log(&error));
            }
        }
    }
    Ok(())
}

#[test]
fn lost_and_restored_disks_bring_no_delete_back() {
    with_any_sites("sites-disasters", TOMBSTONE_RETENTION, stale_nodes::disasters);
}

#[test]
fn clients_who_change_sites_never_go_back() {
    with_any_sites("sites-sessions", TOMBSTONE_RETENTION, sessions::never_go_back);
}

#[test]
fn watchers_who_change_sites_miss_nothing() {
    with_any_sites("sites-watchers", TOMBSTONE_RETENTION, |mut world| {
        let watchers = watchers::watchers(world.rng.random());
        watchers::miss_nothing(world, watchers)
    });
}

#[test]
fn no_watcher_starts_over_while_no_write_is_lost() {
    each_seed("sites-watchers-go-on", 20, |seed| {
        let world = World::with_sites(seed, &[3, 3], Shape::Star, watchers::LONG_RETENTION)?;
        watchers::never_start_over(world)
    });
}

#[test]
fn each_lost_write_is_listed_once_at_every_site() {
    with_any_sites("sites-conflicts", conflicts::TOMBSTONE_RETENTION, conflicts::listed_once);
}

#[test]
fn a_field_changes_only_by_a_write_to_that_field() {
    with_any_sites("sites-fields", fields::TOMBSTONE_RETENTION, fields::merge_by_field);
}

#[test]
fn a_client_that_stays_at_its_site_is_never_refused_because_of_another() {
    with_any_sites("sites-stay", TOMBSTONE_RETENTION, |mut world| {
        let mut clients: Vec<Client> = (0..world.site_count()).map(|_| Client::default()).collect();
        for _ in 0..200 {
            // Links also fail while they repair the last partition.
            if world.rng.random_bool(0.08) {
                world.change_site_cuts();
            }
            world.run_with_clients(SECOND / 8, false);
            for (site, client) in clients.iter_mut().enumerate() {
                let machines = world.machines_at(site);
                let at = world.rng.random_range(machines);
                let key = format!("k/{}", world.rng.random_range(0..24));
                world.read_within(client, at, &key, SESSION_WAIT)?;
            }
        }
        Ok(format!("waited for {} ms", clients.iter().map(|client| client.delayed).sum::<u32>()))
    });
}

/// A gateway learns what the other site has seen only in a sync that it starts itself, so both must get their turn.
#[test]
fn a_session_of_another_site_is_served_within_two_syncs_after_a_link_opens() {
    each_seed("sites-turns", 5, |seed| {
        let mut world = World::with_sites(seed, &[2, 2], Shape::Star, Duration::from_hours(24))?;
        world.network.response_delay = world.network.max_delay;
        // On the longer links, a sync takes about as long as the interval between two.
        for round_trip in [100, 300, 400, 440, 480].map(Duration::from_millis) {
            world.links.delay = round_trip / 2;
            world.cut_site_off(1);
            world.run_until("the link fails", SECOND, |world| world.open_links().is_empty())?;
            let mut clients = [Client::default(), Client::default()];
            for (client, at) in clients.iter_mut().zip([0, 2]) {
                let Write { record, .. } = world.new_value();
                world.write_in_session(client, at, &record)?;
            }
            world.network.site_cuts.clear();
            world
                .run_until("a link opens", SECOND / 100, |world| !world.open_links().is_empty())?;
            // A handshake, a sync in each direction, and the time until the other nodes have asked their gateways.
            let end = world.now + 16 * round_trip + 2 * SECOND;
            for at in 0..4 {
                let left = end.saturating_sub(world.now);
                world.read_within(&mut clients[1 - at / 2], at, "any", left)?;
            }
        }
        Ok(String::new())
    });
}

#[test]
fn a_gateway_with_several_links_gets_its_turn_on_each() {
    each_seed("sites-hub-turns", 5, |seed| {
        let mut world = World::with_sites(seed, &[1, 1, 1, 1], Shape::Star, TOMBSTONE_RETENTION)?;
        for delay in [200, 240, 300] {
            world.links.delay = Duration::from_millis(delay);
            world.run_until_purged()?;
        }
        Ok(String::new())
    });
}

#[test]
fn a_calm_link_carries_each_version_once_and_at_once() {
    with_any_sites("sites-calm", TOMBSTONE_RETENTION, |mut world| {
        const WRITES: usize = 100;
        world.run(20 * SECOND);
        world.links.versions = 0;
        for _ in 0..WRITES {
            let at = world.rng.random_range(0..world.machines.len());
            let row = world.write_new_value(at);
            world.run(2 * world.links.delay + 5 * world.network.max_delay);
            world.expect(world.is_everywhere(&row), "a write arrives without a sync")?;
        }
        let (least, sent) = (WRITES * (world.site_count() - 1), world.links.versions);
        // A sync also fetches the few versions that are in flight while it compares.
        world
            .expect((least..least * 5 / 4).contains(&sent), &format!("{sent} are about {least}"))?;
        Ok(format!("{sent} versions crossed, of at least {least}"))
    });
}

#[test]
fn another_node_takes_over_when_a_gateway_fails() {
    each_seed("sites-gateway", 10, |seed| {
        let mut world = World::with_sites(seed, &[3, 3], Shape::Mutual, TOMBSTONE_RETENTION)?;
        world.run(20 * SECOND);
        let links = Vec::from_iter(world.open_links());
        world.expect(links.len() == 1, "two sites that dial each other keep one link")?;
        let gateway = if world.rng.random() { links[0].0 } else { links[0].1 };
        world.crash(gateway);
        let rows: Vec<_> =
            (0..6).filter(|at| *at != gateway).map(|at| world.write_new_value(at)).collect();
        world.run(15 * SECOND);
        world.expect(rows.iter().all(|row| world.is_everywhere(row)), "replication resumes")?;
        Ok(String::new())
    });
}

#[test]
fn a_gateway_that_is_cut_off_from_its_site_gives_up_the_link() {
    each_seed("sites-minority", 5, |seed| {
        let mut world = World::with_sites(seed, &[3, 1], Shape::Star, TOMBSTONE_RETENTION)?;
        let (gateway, _) = world.open_links().pop_first().unwrap();
        let others = [1, 2].map(|step| (gateway + step) % 3);
        world.network.cuts = others.map(|other| crate::links::pair(gateway, other)).into();
        let row = world.write_new_value(others[0]);
        // The load balancer may pick the same node several times.
        let arrives = (0..20).any(|_| {
            world.run(60 * SECOND);
            ledger::head(&*world.machines[3].disk, &row).is_some()
        });
        world.expect(arrives, "the greater part of the site gets a link").map(|()| String::new())
    });
}

#[test]
fn the_data_crosses_a_link_once_when_a_site_joins() {
    each_seed("sites-join", 3, |seed| {
        const VALUES: usize = 500;
        let mut world = World::with_sites(seed, &[2, 3], Shape::Star, TOMBSTONE_RETENTION)?;
        for at in world.machines_at(1) {
            world.lose_disk(at);
        }
        let writes = (0..VALUES).map(|_| world.new_value()).collect();
        world.write_all(0, writes);
        world.links.versions = 0;
        check(&mut world, HEALING_TIME)?;
        let sent = world.links.versions;
        world.expect(sent < VALUES * 5 / 4, &format!("{sent} are about {VALUES}"))?;
        Ok(format!("{sent} versions crossed"))
    });
}

#[test]
fn a_partition_of_an_hour_is_repaired_with_little_more_than_the_missed_bytes() {
    each_seed("sites-hour", 1, |seed| {
        let mut world = World::with_sites(seed, &[3, 3], Shape::Star, Duration::from_hours(24))?;
        world.cut_site_off(1);
        let mut missed = 0;
        for _ in 0..3_600 {
            for at in [world.rng.random_range(0..3), world.rng.random_range(3..6)] {
                let before = world.machines[at].node.as_ref().unwrap().log_end();
                world.write_new_value(at);
                let written = world.machines[at].node.as_ref().unwrap().read_log(before).versions;
                missed += written[0].record.len() + written[0].version.len();
            }
            world.run(SECOND);
        }
        let start = world.now;
        (world.links.bytes, world.links.versions) = (0, 0);
        check(&mut world, HEALING_TIME)?;
        let (sent, versions, time) =
            (world.links.bytes, world.links.versions, world.now.abs_diff(start));
        let summary =
            format!("{sent} bytes for {missed}, {versions} versions for 7200, in {time:?}");
        world.expect(sent * 10 <= missed * 13, &summary).map(|()| summary)
    });
}

#[test]
fn a_forgotten_site_is_refused_and_keeps_its_data_until_a_person_lets_it_join_again() {
    with_any_sites("sites-forgotten", TOMBSTONE_RETENTION, |mut world| {
        let site = world.site_count() - 1;
        let machines = world.machines_at(site);
        world.run_with_clients(10 * SECOND, false);
        world.step(0, Input::ForgetSite(site_name(site)));
        let is_listed = |world: &World| world.status(0).unwrap().sites.len() > site;
        world.expect(is_listed(&world), "a site that can be reached is not forgotten")?;
        world.cut_site_off(site);
        if machines.len() > 1 && world.rng.random() {
            // The other sites do not know the node that joins in its place.
            world.lose_disk(machines.start);
            world.start_within(machines.start, SECOND);
        }
        world.run_with_clients(15 * SECOND, false);
        world.stores.may_have_split = true;
        world.step(0, Input::ForgetSite(site_name(site)));
        let (ids, own) = (world.ids_at(site), world.write_new_value(machines.end - 1));
        let time = SECOND * world.rng.random_range(0..20);
        world.run_with_clients(time + SECOND, false);
        world.network.site_cuts.clear();
        world.run(30 * SECOND);
        let is_told = |at| world.link_errors(at).iter().any(|error| error.contains("was removed"));
        world.expect(machines.clone().all(is_told) && is_told(0), "both sides show the reason")?;
        world.expect(world.ids_at(site) == ids && world.are_all_serving(), "both keep serving")?;
        let has_crossed = ledger::head(&*world.machines[0].disk, &own).is_some();
        world.expect(!has_crossed && !is_listed(&world), "nothing crosses the link")?;
        check(&mut world, HEALING_TIME).map(|()| String::new())
    });
}

#[test]
fn a_site_that_is_restored_from_old_disks_is_refused_and_brings_no_delete_back() {
    with_any_sites("sites-stale", TOMBSTONE_RETENTION, |mut world| {
        let machines = world.machines_at(world.site_count() - 1);
        world.run_with_clients(5 * SECOND, false);
        let images: Vec<_> = machines.clone().map(|at| world.machines[at].disk.image()).collect();
        world.run_with_clients(5 * SECOND, false);
        world.run_until_purged()?;
        for (at, image) in machines.clone().zip(&images) {
            world.restore_disk(at, image);
            world.start_within(at, SECOND);
        }
        world.run(45 * SECOND);
        let errors = world.link_errors(machines.start);
        let is_told = errors.iter().any(|error| error.starts_with("this site has missed deletes"));
        world.expect(is_told && world.are_all_serving(), "it serves, and shows the reason")?;
        check(&mut world, HEALING_TIME).map(|()| String::new())
    });
}

#[test]
fn a_site_that_joins_again_does_not_copy_another_refused_site() {
    each_seed("sites-two-refused", 5, |seed| {
        let mut world = World::with_sites(seed, &[1, 2, 1], Shape::Mesh, TOMBSTONE_RETENTION)?;
        world.run_with_clients(5 * SECOND, false);
        if world.rng.random() {
            let images = [1, 2, 3].map(|at| (at, world.machines[at].disk.image()));
            world.run_until_purged()?;
            for (at, image) in &images {
                world.restore_disk(*at, image);
                world.start_within(*at, SECOND);
            }
        } else {
            world.cut_site_off(0);
            world.run(15 * SECOND);
            world.stores.may_have_split = true;
            for site in [1, 2] {
                world.step(0, Input::ForgetSite(site_name(site)));
            }
        }
        world.network.site_cuts = [(0, 2)].into();
        world.run(30 * SECOND);
        let row = world.write_new_value(0);
        world.reset_identity(3);
        world.run(30 * SECOND);
        world.expect(world.phase(3) == Some(Phase::Uninitialized), "it stays empty")?;
        world.run_until("it shows the reason", SECOND, |world| {
            world.link_errors(3).iter().any(|error| error.contains("refused by site 0"))
        })?;
        world.network.site_cuts.clear();
        world.run_until("it copies the site that is current", SECOND, |world| {
            ledger::head(&*world.machines[3].disk, &row).is_some()
        })?;
        check(&mut world, HEALING_TIME).map(|()| String::new())
    });
}

#[test]
fn a_site_whose_members_all_leave_at_once_hands_over_its_writes() {
    with_any_sites("sites-leave", TOMBSTONE_RETENTION, |mut world| {
        let site = world.site_count() - 1;
        world.cut_site_off(site);
        world.run_with_clients(8 * SECOND, false);
        for at in world.machines_at(site) {
            world.leave(at);
            let pause = SECOND * world.rng.random_range(0..2);
            world.run(pause);
        }
        world.network.site_cuts.clear();
        world.run_until("all have left", SECOND, |world| {
            world.machines_at(site).all(|at| world.machines[at].is_retired)
        })?;
        check(&mut world, HEALING_TIME)?;
        world.run_until_purged().map(|()| String::new())
    });
}

#[test]
fn sites_that_are_three_links_apart_converge_and_are_shown_as_not_connected() {
    each_seed("sites-chain", 3, |seed| {
        use SiteConnection::{Direct, Local, None, Relayed};
        let mut world = World::with_sites(seed, &[1, 2, 2, 1], Shape::Chain, TOMBSTONE_RETENTION)?;
        world.run_with_clients(10 * SECOND, false);
        let sites = world.status(0).unwrap().sites;
        let connections: Vec<_> = sites.iter().map(|site| site.connection).collect();
        world.expect(connections == [Local, Direct, Relayed, None], &format!("{sites:?}"))?;
        let is_current =
            sites[1..3].iter().all(|site| site.lag.is_some_and(|lag| lag < 7 * SECOND));
        world.expect(is_current, &format!("{sites:?} have little lag"))?;
        check(&mut world, HEALING_TIME)?;
        world.run_until_purged().map(|()| String::new())
    });
}

#[test]
fn the_wrong_clocks_of_one_site_do_not_stop_the_writes_of_another() {
    each_seed("sites-clocks", 3, |seed| {
        let mut world = World::with_sites(seed, &[2, 3], Shape::Star, TOMBSTONE_RETENTION)?;
        world.machines_at(1).for_each(|at| world.set_clock_skew(at, -3_600_000));
        for _ in 0..20 {
            world.run_with_clients(SECOND, false);
            world
                .expect(!world.refuses_writes(0) && !world.refuses_writes(1), "it takes writes")?;
        }
        let rows = [0, 4].map(|at| world.write_new_value(at));
        world.run(3 * SECOND);
        world.expect(rows.iter().all(|row| world.is_everywhere(row)), "writes cross the link")?;
        for at in 0..5 {
            let sites = world.status(at).unwrap().sites;
            let lag = sites.iter().find_map(|site| site.lag);
            world
                .expect(lag.is_some_and(|lag| lag < 5 * SECOND), "the error is not shown as lag")?;
        }
        check(&mut world, HEALING_TIME).map(|()| String::new())
    });
}

#[test]
fn a_site_that_restarts_gets_what_it_missed_before_it_serves() {
    each_seed("sites-restart", 5, |seed| {
        let mut world = World::with_sites(seed, &[2, 2], Shape::Star, TOMBSTONE_RETENTION)?;
        world.machines_at(1).for_each(|at| world.crash(at));
        let row = world.write_new_value(0);
        world.run(10 * SECOND);
        world.machines_at(1).for_each(|at| world.start_within(at, SECOND / 10));
        world.run_until("a node serves", SECOND / 100, |world| {
            world.machines_at(1).any(|at| world.phase(at) == Some(Phase::Serving))
        })?;
        world.expect(world.is_everywhere(&row), "the site has the write").map(|()| String::new())
    });
}
