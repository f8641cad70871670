//! Invitations and the requests of edges: whatever is accepted reads back as the same, and any digest can be compared.
#![no_main]

use kvs_edge::digest::Fingerprints;
use kvs_edge::invitation::Invitation;
use kvs_edge::message::Request;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    if let Ok(invitation) = Invitation::parse(text) {
        assert_eq!(Invitation::parse(&invitation.to_text()), Ok(invitation));
    }
    let Ok(request) = serde_json::from_str::<Request>(text) else { return };
    assert_eq!(serde_json::from_value::<Request>(serde_json::json!(request)).unwrap(), request);
    if let Request::Compare { range, digest } = request {
        let own = Fingerprints { hashes: [(range.prefix, 1)].into(), cut_at: None };
        let differences = own.clone().differences(&digest);
        assert!(own.differing_keys(&digest, &differences).is_empty());
    }
});
