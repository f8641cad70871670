//! Datagrams and lists that only a faulty node would send.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use foca::{Codec as _, Header, Message, State};
use proptest::prelude::*;

use crate::failure_detector::codec::DatagramCodec;
use crate::failure_detector::swim::SwimIdentity;
use crate::failure_detector::{BootId, Config, FailureDetector, Incarnation, Input, NodeInfo};
use crate::{NodeId, UnixMillis};

const SECOND: Duration = Duration::from_secs(1);

/// Few nodes, processes, incarnations and addresses, so that claims often contradict each other.
/// Node 0 receives them.
fn identity() -> impl Strategy<Value = SwimIdentity> {
    (0u8..4, 0u64..3, 0u64..3, 0u8..4).prop_map(|(node, boot, above, address)| SwimIdentity {
        node: NodeId::from_bytes([node; 16]),
        incarnation: Incarnation::of_number(Incarnation::of_start(1).number() + above - 1),
        boot: BootId(boot),
        gossip: SocketAddr::from(([10, 0, 0, address], 9080)),
    })
}

fn message() -> impl Strategy<Value = Message<SwimIdentity>> {
    (0u8..11, identity(), 0u8..3).prop_map(|(kind, third, probe_number)| match kind {
        0 => Message::Ping(probe_number),
        1 => Message::Ack(probe_number),
        2 => Message::PingReq { target: third, probe_number },
        3 => Message::IndirectPing { origin: third, probe_number },
        4 => Message::IndirectAck { target: third, probe_number },
        5 => Message::ForwardedAck { origin: third, probe_number },
        6 => Message::Announce,
        7 => Message::Feed,
        8 => Message::Gossip,
        9 => Message::Broadcast,
        _ => Message::TurnUndead,
    })
}

fn claims() -> impl Strategy<Value = Vec<foca::Member<SwimIdentity>>> {
    let state = prop::sample::select(vec![State::Alive, State::Suspect, State::Down]);
    let incarnation = prop::sample::select(vec![0, 1, u16::MAX]);
    let claim = (identity(), incarnation, state);
    let claim =
        claim.prop_map(|(id, incarnation, state)| foca::Member::new(id, incarnation, state));
    prop::collection::vec(claim, 0..5)
}

/// A well-formed datagram; for the receiving node if `dst` is nothing.
fn datagram() -> impl Strategy<Value = (Option<SwimIdentity>, SwimIdentity, Vec<u8>)> {
    let parts = (identity(), prop::option::of(identity()), message(), claims());
    parts.prop_map(|(src, dst, message, claims)| {
        let mut rest = Vec::new();
        let header = Header { src, src_incarnation: 0, dst: src, message };
        DatagramCodec.encode_header(&header, &mut rest).unwrap();
        rest.put_u16(u16::try_from(claims.len()).unwrap());
        for claim in &claims {
            DatagramCodec.encode_member(claim, &mut rest).unwrap();
        }
        (dst, src, rest)
    })
}

fn info(identity: SwimIdentity) -> NodeInfo {
    NodeInfo {
        node: identity.node,
        name: "node".into(),
        boot: identity.boot,
        incarnation: identity.incarnation,
        gossip: identity.gossip,
        peer: identity.gossip,
        client: identity.gossip,
        first_started: UnixMillis(1),
        zone: None,
        site: None,
        protocol: 1,
        release: "0".into(),
    }
}

#[derive(Clone, Debug)]
enum Step {
    Datagram((Option<SwimIdentity>, SwimIdentity, Vec<u8>)),
    Pulled(Vec<SwimIdentity>),
    Met(SwimIdentity),
    Forget(u8),
    Wait(u8),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => datagram().prop_map(Step::Datagram),
        1 => prop::collection::vec(identity(), 0..5).prop_map(Step::Pulled),
        1 => identity().prop_map(Step::Met),
        1 => (0u8..4).prop_map(Step::Forget),
        2 => (0u8..20).prop_map(Step::Wait),
    ]
}

/// The datagram, addressed to the present identity of the node unless `dst` is set.
fn addressed(
    node: &FailureDetector,
    dst: Option<SwimIdentity>,
    src: SwimIdentity,
    datagram: &[u8],
) -> Bytes {
    let mut reader = datagram;
    let header = DatagramCodec.decode_header(&mut reader).unwrap();
    let dst = dst.unwrap_or(node.me().identity());
    let mut bytes = Vec::new();
    DatagramCodec.encode_header(&Header { src, dst, ..header }, &mut bytes).unwrap();
    bytes.extend(reader);
    bytes.into()
}

fn apply(node: &mut FailureDetector, step: Step, now: &mut Duration) {
    let input = match step {
        Step::Datagram((dst, src, rest)) => {
            let payload = addressed(node, dst, src, &rest);
            Input::Datagram { from: src.gossip, payload }
        }
        Step::Pulled(claims) => Input::Pulled {
            from: SocketAddr::from(([10, 0, 0, 1], 9080)),
            nodes: claims.into_iter().map(info).collect(),
        },
        Step::Met(claim) => Input::Introduced(info(claim)),
        Step::Forget(number) => Input::Forget(NodeId::from_bytes([number; 16])),
        Step::Wait(tenths) => {
            *now += SECOND * u32::from(tenths) / 10;
            Input::Wake
        }
    };
    node.step(input, *now);
}

proptest! {
    #[test]
    fn contradictory_claims_do_no_harm(story in prop::collection::vec(step(), 1..60)) {
        let me = SwimIdentity {
            node: NodeId::from_bytes([0; 16]),
            incarnation: Incarnation::of_start(1),
            boot: BootId(1),
            gossip: SocketAddr::from(([10, 0, 0, 0], 9080)),
        };
        let config = Config { gossip_interval: SECOND, seeds: 1 };
        let mut node = FailureDetector::new(info(me), config, 1);
        let mut now = Duration::ZERO;
        let before = node.me().incarnation;
        for step in story {
            apply(&mut node, step, &mut now);
            prop_assert!(node.nodes().iter().all(|seen| seen.info.node != me.node));
            prop_assert_eq!(node.introductions()[0].boot, me.boot);
        }
        prop_assert!(node.me().incarnation >= before);
        // By itself, the node finds that all silent nodes are down.
        let end = now + SECOND * 60;
        while let Some(due) = node.next_wake().filter(|due| *due < end) {
            node.step(Input::Wake, due);
        }
        let up = |node: &FailureDetector| node.introductions().len() - 1;
        prop_assert_eq!(up(&node), 0);
    }
}
