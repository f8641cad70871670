//! Any bytes as what a client sends back, its session or its cursor: read or refused, and what is read survives its
//! encoding.
#![no_main]

use std::sync::LazyLock;

use kvs_core::seen::Seen;
use kvs_core::session::SessionKey;
use libfuzzer_sys::fuzz_target;

static KEY: LazyLock<SessionKey> = LazyLock::new(|| SessionKey::derive(&[1; 32]));

fuzz_target!(|data: &[u8]| {
    let text = String::from_utf8_lossy(data);
    if let Ok(session) = KEY.open(&text) {
        assert_eq!(KEY.open(&KEY.seal(&session)), Ok(session));
    }
    if let Some(seen) = Seen::decode(data) {
        let bytes = seen.encode();
        let mut again = Seen::decode(&bytes).expect("what was encoded is read");
        assert_eq!(again.encode(), bytes);
        again.merge(&seen);
        assert!(again.complete_up_to() >= seen.complete_up_to());
    }
});
