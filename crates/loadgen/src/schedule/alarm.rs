use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::{Errno, read};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use tokio::io::unix::AsyncFd;
use tokio::time::Instant;

/// A timer of the kernel, exact to microseconds. Those of tokio are exact to a millisecond, which is longer than most
/// measured requests.
#[derive(Debug, Default)]
pub struct Alarm(Option<AsyncFd<OwnedFd>>);

impl Alarm {
    /// Waits until `due`.
    pub async fn wait(&mut self, due: Instant) -> io::Result<()> {
        let left = due.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(());
        }
        let timer = match &self.0 {
            Some(timer) => timer,
            None => self.0.insert(timer()?),
        };
        timerfd_settime(timer, TimerfdTimerFlags::empty(), &once_after(left))?;
        loop {
            let mut ready = timer.readable().await?;
            match read(timer, &mut [0_u8; 8]) {
                Err(Errno::AGAIN) => ready.clear_ready(),
                outcome => return Ok(outcome.map(drop)?),
            }
        }
    }
}

/// Registers the timer with the current runtime.
fn timer() -> io::Result<AsyncFd<OwnedFd>> {
    let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
    #[expect(deprecated, reason = "an OwnedFd is safe to register, and the successor is unsafe")]
    AsyncFd::new(timerfd_create(TimerfdClockId::Monotonic, flags)?)
}

fn once_after(left: Duration) -> Itimerspec {
    let never = Timespec { tv_sec: 0, tv_nsec: 0 };
    let value = Timespec::try_from(left).unwrap_or(never);
    Itimerspec { it_interval: never, it_value: value }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_alarm_is_never_early() {
        let mut alarm = Alarm::default();
        for micros in [0, 50, 2_000] {
            let due = Instant::now() + Duration::from_micros(micros);
            alarm.wait(due).await.expect("the timer works");
            assert!(Instant::now() >= due);
        }
    }
}
