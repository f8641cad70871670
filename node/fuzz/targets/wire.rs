//! Bytes as messages between nodes: nothing panics, what decodes survives its encoding, and no batch
//! unpacks to more than it may.
#![no_main]

use kvs_core::wire::{
    EncodedVersion, Forwarded, Frame, MAX_BATCH_BYTES, PeerRequest, PeerResponse, PeerRoute,
    StreamRequest, VersionBatch,
};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    for route in PeerRoute::all() {
        if let Ok(request) = PeerRequest::decode(route, data) {
            assert_eq!(request.route(), route);
            assert_eq!(PeerRequest::decode(route, &request.encode()).as_ref(), Ok(&request));
            if let PeerRequest::Push(_, _, batch) = &request {
                unpack(batch);
            }
        }
    }
    if let Ok(response) = PeerResponse::decode(data) {
        assert_eq!(PeerResponse::decode(&response.encode()).as_ref(), Ok(&response));
        if let PeerResponse::Fetched(_, batch, _)
        | PeerResponse::FetchedAll(_, batch, _)
        | PeerResponse::Scanned(_, batch, _) = &response
        {
            unpack(batch);
        }
    }
    if let Ok(frame) = Frame::decode(data) {
        assert_eq!(Frame::decode(&frame.encode()).as_ref(), Ok(&frame));
        unpack(&frame.versions);
    }
    if let Ok(message) = Forwarded::decode(data) {
        assert_eq!(Forwarded::decode(&message.encode()), Ok(message));
    }
    if let Ok(request) = StreamRequest::decode(data) {
        assert_eq!(StreamRequest::decode(&request.encode()), Ok(request));
    }
});

fn unpack(batch: &VersionBatch) {
    let Ok(sent) = batch.unpack() else { return };
    assert!(
        sent.iter().map(|one| one.record.len() + one.version.len()).sum::<usize>()
            <= MAX_BATCH_BYTES
    );
    for one in &sent {
        drop(EncodedVersion::decode(one));
    }
    assert_eq!(VersionBatch::pack(&sent).unpack(), Ok(sent));
}
