//! A node that is away for days: the sessions, watches and confirmed writes of the others do not wait for it.

use std::time::Duration;

use crate::seeds::each_seed;
use crate::sessions::clients;
use crate::watchers::Watcher;
use crate::world::World;

const ABSENCE: Duration = Duration::from_hours(3 * 24);
/// Longer than the absence: the node need not start over.
const TOMBSTONE_RETENTION: Duration = Duration::from_hours(7 * 24);

#[test]
fn a_node_that_is_away_for_three_days_delays_nobody() {
    each_seed("away", 1, |seed| {
        let mut world = World::new(seed, 3, TOMBSTONE_RETENTION);
        for at in 0..3 {
            world.start_within(at, Duration::from_millis(500));
        }
        world.heal(Duration::from_secs(20))?;
        let (mut clients, mut watcher) = (clients(), Watcher::default());
        world.run_with_sessions(&mut clients, Duration::from_secs(5), false)?;
        // Then nothing is on the node alone that goes away.
        world.run(Duration::from_secs(5));
        while !world.watch(&mut watcher, 0) {}
        world.crash(2);
        world.run(ABSENCE);

        for client in &mut clients {
            (client.answered, client.delayed) = (0, 0);
        }
        world.run_with_sessions(&mut clients, Duration::from_secs(10), false)?;
        let answered: u32 = clients.iter().map(|client| client.answered).sum();
        let delayed: u32 = clients.iter().map(|client| client.delayed).sum();
        if delayed * 4 > answered {
            return Err(format!("{delayed} reads had to wait, {answered} had not"));
        }
        while !world.watch(&mut watcher, 1) {}
        if watcher.restarts != 1 {
            return Err("a watch started over on another node".to_owned());
        }
        let confirmed = world.check_confirmations(0)?;
        Ok(format!("{answered} reads at once, {delayed} not; {confirmed} writes confirmed"))
    });
}
