//! Any text as a token: it is parsed or refused, never more; and each part of a token that is parsed
//! is encoded again as it was, so that one signature fits one text.
#![no_main]

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use kvs_core::token::Claims;
use libfuzzer_sys::fuzz_target;

use self::node::jwt::Unverified;

/// Only this part of the node, which is too large to be fuzzed as a whole.
#[path = "../../runtime/src/auth"]
mod node {
    #[expect(dead_code, reason = "jsonwebtoken is built without what verifies signatures")]
    pub(crate) mod jwt;
}

fuzz_target!(|text: &str| {
    let Ok(token) = Unverified::parse(text) else { return };
    for part in text.split('.') {
        assert_eq!(BASE64.decode(part).map(|bytes| BASE64.encode(bytes)).as_deref(), Ok(part));
    }
    let _ = (token.kid(), token.issuer(), token.confirmed::<Claims>());
});
