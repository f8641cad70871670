//! Settings that need more memory than the node may use.

use kvs_config::Settings;

use super::{Code, Facts, Problem};

pub(super) fn problems(facts: &Facts<'_>) -> Vec<Problem> {
    let limit = kvs_system::memory::limit();
    limit.and_then(|limit| of_limit(facts.node.database.settings(), limit)).into_iter().collect()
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
    fn settings_above_the_limit_are_a_problem() {
        assert_eq!(of_limit(&Settings::default(), 512 << 20), None);
        let cause = of_limit(&Settings::default(), 256 << 20).unwrap().cause;
        assert!(cause.ends_with("need 494 MiB, and it may use 256 MiB"), "{cause}");
    }
}
