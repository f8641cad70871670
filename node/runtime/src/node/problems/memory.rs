//! Settings that need more memory than the node may use.

use kvs_config::Settings;
use kvs_system::memory;

use super::{Code, Facts, Problem};

/// The allocators reserve more than 2 GiB on two cores, and more for each further one.
const RESERVED_ADDRESSES: u64 = 16 << 30;

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let settings = facts.node.database.settings();
    let of_memory = memory::limit().and_then(|limit| of_limit(settings, limit));
    of_memory
        .into_iter()
        .chain(memory::address_space().and_then(|limit| of_address_space(settings, limit)))
        .collect()
}

fn of_address_space(settings: &Settings, limit: u64) -> Option<Problem> {
    (limit < RESERVED_ADDRESSES + settings.memory()).then(|| Problem::new(Code::MemoryShort,
format!("this node may abort: its address space is limited to {} MiB, and it reserves far more than it uses", limit >> 20),
"replace `ulimit -v` or `LimitAS` by the memory limit of a container or systemd's `MemoryMax`"))
}

fn of_limit(settings: &Settings, limit: u64) -> Option<Problem> {
    let needed = settings.memory();
    (needed > limit).then(|| {
        let (needed, limit) = (needed.div_ceil(1 << 20), limit >> 20);
        Problem::new(
            Code::MemoryShort,
            format!(
                "this node may be killed once its caches are full: its settings need {needed} MiB, and it may use {limit} MiB"
            ),
            "raise the memory limit, or remove or lower `block_cache`, `write_buffer` and `queue_size`",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_address_space_is_a_problem() {
        let is_problem = |limit| of_address_space(&Settings::default(), limit).is_some();
        assert_eq!([2 << 30, 64 << 30].map(is_problem), [true, false]);
    }

    #[test]
    fn settings_above_the_limit_are_a_problem() {
        assert_eq!(of_limit(&Settings::default(), 512 << 20), None);
        let cause = of_limit(&Settings::default(), 256 << 20).unwrap().cause;
        assert!(cause.ends_with("need 494 MiB, and it may use 256 MiB"), "{cause}");
    }
}
