//! The request to confirm writes: a timestamp, and two node ids if a gateway passes it on. The reply is a timestamp.

use bytes::Bytes;
use kvs_core::{NodeId, Timestamp};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConfirmRequest {
    pub(super) up_to: Timestamp,
    /// The node that accepted the writes.
    pub(super) origin: NodeId,
    /// The node that is to have them on disk.
    pub(super) target: NodeId,
}

impl ConfirmRequest {
    /// What the origin sends. The target itself gets only the timestamp.
    pub(super) fn encode(self, receiver: NodeId) -> Bytes {
        let mut bytes = self.up_to.bits().to_be_bytes().to_vec();
        if receiver != self.target {
            bytes.extend(self.origin.as_bytes());
            bytes.extend(self.target.as_bytes());
        }
        bytes.into()
    }

    pub(super) fn decode(bytes: &[u8], sender: NodeId, receiver: NodeId) -> Option<Self> {
        let (up_to, nodes) = bytes.split_at_checked(size_of::<u64>())?;
        let (origin, target) = match nodes.as_chunks() {
            ([], []) => (sender, receiver),
            ([origin, target], []) => (NodeId::from_bytes(*origin), NodeId::from_bytes(*target)),
            _ => return None,
        };
        Some(Self { up_to: read_timestamp(up_to)?, origin, target })
    }
}

pub(super) fn read_timestamp(bytes: &[u8]) -> Option<Timestamp> {
    Some(Timestamp::from_bits(u64::from_be_bytes(bytes.try_into().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_through_a_gateway_names_its_nodes() {
        let [origin, gateway, target] = [1, 2, 3].map(|id| NodeId::from_bytes([id; 16]));
        let request = ConfirmRequest { up_to: Timestamp::from_bits(7), origin, target };
        let direct = request.encode(target);
        assert_eq!(*direct, 7_u64.to_be_bytes());
        assert_eq!(ConfirmRequest::decode(&direct, origin, target), Some(request));
        let relayed = request.encode(gateway);
        assert_eq!(ConfirmRequest::decode(&relayed, gateway, target), Some(request));
        for length in [0, 7, 9, 24, 39] {
            assert_eq!(ConfirmRequest::decode(&relayed[..length], gateway, target), None);
        }
    }
}
