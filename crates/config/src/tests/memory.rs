use super::layered;
use crate::{Settings, check};

/// `block_cache`, `write_buffer` and `queue_size` for a limit, all in MiB.
fn fitted(file: &str, limit: u64) -> [u64; 3] {
    let mut effective = layered(file, &[], &[]).unwrap();
    effective.fit_to_memory(limit << 20);
    assert_eq!(check::refusals(&effective).count(), 0);
    let Settings { block_cache, write_buffer, queue_size, .. } = effective.settings;
    [block_cache, write_buffer, queue_size].map(|size| size.as_bytes() >> 20)
}

#[test]
fn defaults_shrink_with_the_limit_and_never_grow() {
    assert_eq!(fitted("", 0), [8, 4, 16]);
    assert_eq!(fitted("", 256), [43, 21, 16]);
    assert_eq!(fitted("", 512), [130, 65, 32]);
    assert_eq!(fitted("", 1_024), [256, 128, 64]);
    assert_eq!(fitted("", u64::MAX >> 20), [256, 128, 64]);
}

#[test]
fn a_setting_keeps_its_value_and_leaves_less_for_the_others() {
    assert_eq!(fitted("block_cache: 256MiB", 256), [256, 4, 16]);
    assert_eq!(fitted("block_cache: 1GiB", 1_536), [1_024, 128, 64]);
    assert_eq!(fitted("block_cache: 10MiB", 256), [10, 43, 21]);
    assert_eq!(fitted("limits: {batch_size: 48MiB}", 256), [43, 21, 48]);
    assert_eq!(fitted("block_cache: 1GiB\nwrite_buffer: 1GiB\nqueue_size: 1GiB", 256), [1_024; 3]);
}

#[test]
fn the_digest_tree_is_small_below_a_gibibyte_unless_its_size_is_set() {
    let leaves = |file, limit: u64| {
        let mut effective = layered(file, &[], &[]).unwrap();
        effective.fit_to_memory(limit << 20);
        effective.settings.digest_leaves
    };
    assert_eq!([leaves("", 1_023), leaves("", 1_024)], [65_536, 1_048_576]);
    assert_eq!(leaves("digest_leaves: 1048576", 256), 1_048_576);
}
