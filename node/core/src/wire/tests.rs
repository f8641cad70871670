use std::convert::Infallible;

use proptest::prelude::*;

use super::encoding::{decode, encode};
use super::*;
use crate::codec;
use crate::digest::{DigestItem, DigestKey, DigestTree, Summary, VersionRef};
use crate::id::{NodeId, VersionId};
use crate::key::{Key, RecordId};
use crate::members::{Member, MemberListId, MemberState, MembershipSummary};
use crate::reconciliation::{self, IndexRow, Reconciler, Replica};
use crate::seen::Interval;
use crate::version::{Body, Origin, Version};
use crate::version_vector::VersionVector;
use crate::watermarks::Proof;

fn timestamp() -> impl Strategy<Value = Timestamp> {
    any::<u64>().prop_map(Timestamp::from_bits)
}

fn node() -> impl Strategy<Value = NodeId> {
    any::<[u8; 16]>().prop_map(NodeId::from_bytes)
}

fn watermarks() -> impl Strategy<Value = Watermarks> {
    (timestamp(), timestamp(), timestamp(), any::<u64>()).prop_map(
        |(clock, replicated_up_to, purge_horizon, list)| Watermarks {
            clock,
            replicated_up_to,
            purge_horizon,
            member_list: MemberListId(list),
        },
    )
}

fn run() -> impl Strategy<Value = RunId> {
    any::<u64>().prop_map(RunId::of)
}

fn summary() -> impl Strategy<Value = MembershipSummary> {
    let counted = prop::collection::vec((node(), any::<u64>()), 0..5);
    (counted, prop::collection::vec(node(), 0..3), any::<u64>()).prop_map(
        |(counted, gone, oldest)| MembershipSummary {
            members: counted,
            departed: gone,
            oldest: UnixMillis(oldest),
        },
    )
}

fn phase() -> impl Strategy<Value = Phase> {
    prop::sample::select(vec![
        Phase::Uninitialized,
        Phase::Bootstrapping,
        Phase::Syncing,
        Phase::Serving,
    ])
}

fn hello() -> impl Strategy<Value = Box<Hello>> {
    let who = (any::<u128>(), node(), ".{0,20}", any::<[u64; 3]>());
    (any::<[u16; 2]>(), who, phase(), watermarks(), summary()).prop_map(
        |(
            [oldest, newest],
            (cluster, node, name, [first_started, boot, wall]),
            phase,
            watermarks,
            summary,
        )| {
            let (first_started, wall) = (UnixMillis(first_started), UnixMillis(wall));
            let cluster = Uuid::from_u128(cluster);
            Box::new(Hello {
                oldest_protocol: oldest,
                header: newest.into(),
                cluster,
                node,
                name,
                first_started,
                boot_id: boot,
                phase,
                wall,
                watermarks,
                membership: summary,
                format: 1,
                newest_format: 2,
            })
        },
    )
}

fn version(number: u64, bytes: usize) -> EncodedVersion {
    let record = RecordId::value(Key::client(&format!("k/{number}")).unwrap());
    let version = Version {
        timestamp: Timestamp::from_bits(number),
        origin: Origin { node: NodeId::from_bytes([1; 16]), first_started: UnixMillis(2) },
        uuid: VersionId::from_bytes([3; 16]),
        created_at: UnixMillis(4),
        owner: None,
        expires_at: None,
        replaced: VersionVector::default(),
        fields: None,
        lineage: None,
        body: Body::Value(crate::value::Value::plain(
            crate::value::ContentType::JSON,
            vec![b'7'; bytes.max(1)].into(),
        )),
    };
    EncodedVersion {
        record: record.encode().into(),
        version: codec::encode(&version, crate::Format::NEWEST).into(),
    }
}

fn batch() -> impl Strategy<Value = VersionBatch> {
    prop::collection::vec((any::<u64>(), 0usize..900), 0..4).prop_map(|sizes| {
        let sent: Vec<EncodedVersion> =
            sizes.iter().map(|(number, size)| version(*number, *size)).collect();
        VersionBatch::pack(&sent)
    })
}

fn request() -> impl Strategy<Value = reconciliation::DigestRequest> {
    (0u8..5).prop_map(|records| Reconciler::start(Timestamp::from_bits(9), &Store::of(records)).1)
}

fn peer_request() -> impl Strategy<Value = PeerRequest> {
    prop_oneof![
        hello().prop_map(PeerRequest::Hello),
        hello().prop_map(PeerRequest::Join),
        watermarks().prop_map(PeerRequest::Begin),
        (run(), timestamp(), request()).prop_map(|(run, purge_horizon, request)| {
            PeerRequest::Compare(run, HorizonId::of(purge_horizon), request)
        }),
        (watermarks(), run()).prop_map(|(watermarks, run)| PeerRequest::Fetch(
            watermarks,
            run,
            FetchList::default()
        )),
        (watermarks(), prop::option::of(run()), batch())
            .prop_map(|(watermarks, run, batch)| PeerRequest::Push(watermarks, run, batch)),
        (watermarks(), run())
            .prop_map(|(watermarks, run)| PeerRequest::ConfirmSync(watermarks, run)),
        (watermarks(), any::<[u64; 2]>()).prop_map(|(watermarks, [from, since])| {
            PeerRequest::FetchAll(
                watermarks,
                FetchAllStart { position: TreePosition(from), revisions_since: UnixMillis(since) },
            )
        }),
        watermarks().prop_map(PeerRequest::Seen),
        watermarks().prop_map(PeerRequest::Proofs),
        (watermarks(), any::<(Vec<u8>, u64)>()).prop_map(|(watermarks, (record, since))| {
            PeerRequest::Scan(watermarks, ScanStart { record, revisions_since: UnixMillis(since) })
        }),
    ]
}

prop_compose! {
    fn span()(after in timestamp(), up_to in timestamp()) -> Interval {
        Interval { after, up_to }
    }
}

fn seen() -> impl Strategy<Value = Box<Seen>> {
    (timestamp(), prop::collection::vec((node(), span()), 0..5)).prop_map(
        |(complete_up_to, intervals)| {
            let mut seen = Box::<Seen>::default();
            seen.raise_complete_up_to(complete_up_to);
            for (node, interval) in intervals {
                seen.add(node, interval);
            }
            seen
        },
    )
}

fn refusal() -> impl Strategy<Value = Refusal> {
    let (ahead_millis, limit_millis) = (u64::MAX, 60_000);
    prop::sample::select(vec![
        Refusal::OtherCluster(Uuid::from_u128(7)),
        Refusal::Protocol { oldest: 1, newest: 2 },
        Refusal::Format { format: 2, newest: 1 },
        Refusal::RefusedNodeIsStale,
        Refusal::NoLongerMember,
        Refusal::RefusingNodeIsStale,
        Refusal::Restarted,
        Refusal::HorizonChanged,
        Refusal::NotReady,
        Refusal::ClockAhead { ahead_millis, limit_millis },
        Refusal::Unreadable("why".into()),
        Refusal::StoreFailed,
    ])
}

fn admission() -> impl Strategy<Value = Admission> {
    (node(), any::<u64>(), any::<[u8; 32]>(), watermarks(), timestamp()).prop_map(
        |(node, admission, digest_key, watermarks, forgotten)| {
            let member = Member {
                node,
                name: "n".into(),
                first_started: UnixMillis(1),
                admission,
                state: MemberState::Joined,
            };
            let position = LogPosition { log_epoch: admission, position: 3 };
            Admission {
                members: vec![member.clone()],
                member,
                digest_key,
                log_positions: [(node, position)].into(),
                watermarks,
                replicated_when_forgotten: [(node, forgotten)].into(),
                format: 2,
            }
        },
    )
}

fn peer_response() -> impl Strategy<Value = PeerResponse> {
    prop_oneof![
        hello().prop_map(PeerResponse::Hello),
        (watermarks(), run()).prop_map(|(watermarks, run)| PeerResponse::Begun(watermarks, run)),
        Just(PeerResponse::Compared(reconciliation::DigestResponse::Rebuilding)),
        (watermarks(), batch(), any::<u32>()).prop_map(|(watermarks, batch, served)| {
            PeerResponse::Fetched(watermarks, batch, served)
        }),
        watermarks().prop_map(PeerResponse::Pushed),
        watermarks().prop_map(PeerResponse::SyncConfirmed),
        admission().prop_map(|admission| PeerResponse::Admitted(Box::new(admission))),
        (watermarks(), batch(), prop::option::of(any::<u64>())).prop_map(
            |(watermarks, batch, next)| {
                PeerResponse::FetchedAll(watermarks, batch, next.map(TreePosition))
            }
        ),
        refusal().prop_map(PeerResponse::Refused),
        seen().prop_map(PeerResponse::Seen),
        (seen(), node(), prop::option::of(timestamp())).prop_map(|(seen, node, published)| {
            let members = [(node, Proof { published, received_up_to: published })].into();
            PeerResponse::Proofs(seen, Proofs { member_list: MemberListId(1), members })
        }),
        (watermarks(), batch(), any::<Option<(Vec<u8>, Option<u32>)>>()).prop_map(
            |(watermarks, batch, rest)| {
                let rest = rest.map(|(record, total)| ScanRest { record, total });
                PeerResponse::Scanned(watermarks, batch, rest)
            }
        ),
    ]
}

fn frame() -> impl Strategy<Value = Frame> {
    (watermarks(), any::<[u64; 4]>(), batch()).prop_map(
        |(watermarks, [wall, log_epoch, position, head], versions)| {
            let wall = UnixMillis(wall);
            Frame {
                watermarks,
                wall,
                log_epoch,
                position,
                log_end: head,
                bytes_behind: head,
                versions,
                interval: None,
            }
        },
    )
}

fn forwarded() -> impl Strategy<Value = Forwarded> {
    let writes =
        (node(), 0u8..3, span(), batch()).prop_map(|(origin, links_crossed, span, versions)| {
            let interval = Some(LogInterval { previous: span.after, writes: Some(span) });
            Forwarded::Writes(ForwardedWrites { origin, links_crossed, interval, versions })
        });
    let report = (node(), timestamp(), "[a-z]{1,9}").prop_map(|(origin, last_write, name)| {
        let current_at = last_write.millis();
        let heartbeats = vec![Heartbeat { origin, links_crossed: 1, last_write, current_at }];
        let (site, linked_sites) = (name.parse().ok(), vec![name.parse().unwrap()]);
        let links =
            vec![LinkReport { gateway: origin, site, address: None, state: LinkState::Down(name) }];
        let refused_by = linked_sites.clone();
        Forwarded::Report(GatewayReport { heartbeats, links, linked_sites, refused_by })
    });
    let presence =
        (node(), any::<u64>(), any::<std::time::Duration>()).prop_map(|(node, boot_id, uptime)| {
            let (process, linked_for) = (Process { node, boot_id }, Some(uptime));
            let claim =
                Claim { process, uptime, linked_for, rivals: vec![!boot_id], is_copy: true };
            Forwarded::Presence(Presence { processes: vec![process], claims: vec![claim] })
        });
    let health = (any::<(u128, u8, Option<i64>)>(), "[a-z-]{0,20}").prop_map(
        |((id, links_crossed, clock_offset), code)| {
            let (node, problems) = (NodeId::new(uuid::Uuid::from_u128(id)), vec![code]);
            let disk_fault = Some(crate::engine::DiskFault::Hung);
            Forwarded::Health(vec![Health {
                node,
                links_crossed,
                disk_fault,
                clock_offset,
                problems,
            }])
        },
    );
    prop_oneof![writes, report, presence, health, batch().prop_map(Forwarded::Repaired)]
}

/// Decodes bytes as everything that can arrive.
fn read(bytes: &[u8]) {
    for route in PeerRoute::all() {
        if let Ok(PeerRequest::Push(_, _, batch)) = PeerRequest::decode(route, bytes) {
            drop(batch.unpack());
        }
    }
    if let Ok(PeerResponse::Fetched(_, batch, _) | PeerResponse::FetchedAll(_, batch, _)) =
        PeerResponse::decode(bytes)
    {
        drop(batch.unpack());
    }
    if let Ok(frame) = Frame::decode(bytes) {
        drop(frame.versions.unpack());
    }
    drop(Forwarded::decode(bytes));
    drop(StreamRequest::decode(bytes));
}

proptest! {
    #[test]
    fn requests_decode_to_themselves(request in peer_request()) {
        prop_assert_eq!(PeerRequest::decode(request.route(), &request.encode()), Ok(request));
    }

    #[test]
    fn responses_decode_to_themselves(response in peer_response()) {
        prop_assert_eq!(PeerResponse::decode(&response.encode()), Ok(response));
    }

    #[test]
    fn forwarded_messages_decode_to_themselves(message in forwarded()) {
        prop_assert_eq!(Forwarded::decode(&message.encode()), Ok(message));
    }

    #[test]
    fn a_joined_frame_has_the_versions_of_both_and_the_position_of_the_second(
        first in frame(),
        second in frame(),
    ) {
        let (near, far) = (first.position.min(second.position), first.position.max(second.position));
        let second = Frame { log_epoch: first.log_epoch, position: far, ..second };
        let mut both = Frame { position: near, ..first.clone() };
        if both.append(&second) {
            let mut versions = first.versions.unpack().unwrap();
            versions.extend(second.versions.unpack().unwrap());
            prop_assert_eq!(both.versions.unpack().unwrap(), versions);
            prop_assert_eq!(Frame { versions: VersionBatch::default(), ..both }, Frame { versions: VersionBatch::default(), ..second });
        }
    }

    #[test]
    fn frames_of_different_logs_are_not_joined(first in frame(), second in frame()) {
        let other = Frame { log_epoch: first.log_epoch.wrapping_add(1), ..second };
        let mut both = first.clone();
        prop_assert!(!both.append(&other));
        prop_assert_eq!(both, first);
    }

    #[test]
    fn frames_and_stream_requests_decode_to_themselves(
        frame in frame(),
        interval in prop::option::of((timestamp(), prop::option::of(span()))),
    ) {
        let position = LogPosition { log_epoch: frame.log_epoch, position: frame.position };
        let request = StreamRequest { watermarks: frame.watermarks, position };
        prop_assert_eq!(StreamRequest::decode(&request.encode()), Ok(request));
        let interval = interval.map(|(previous, writes)| LogInterval { previous, writes });
        let frame = Frame { interval, ..frame };
        prop_assert_eq!(Frame::decode(&frame.encode()), Ok(frame));
    }

    #[test]
    fn frames_are_joined_only_if_one_run_can_cover_both(first in frame(), spans: [Option<u8>; 2]) {
        let interval = |span: Option<u8>| span.map(|at| Interval::of(Timestamp::from_bits(u64::from(at) + 1)));
        let of_log = |writes: Interval| LogInterval { previous: writes.after, writes: Some(writes) };
        let [mut both, second] = spans.map(|span| Frame { interval: interval(span).map(of_log), ..first.clone() });
        let has_gap = matches!(spans, [Some(one), Some(other)] if one.abs_diff(other) > 1);
        let is_joined = both.append(&second);
        prop_assert!(!(is_joined && has_gap));
        if is_joined {
            for interval in spans.into_iter().filter_map(interval) {
                prop_assert!(both.interval.unwrap().writes.unwrap().contains(interval.up_to));
            }
        }
    }

    #[test]
    fn any_bytes_are_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        read(&bytes);
    }

    #[test]
    fn a_damaged_message_is_decoded_or_refused(
        request in peer_request(),
        response in peer_response(),
        message in forwarded(),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
    ) {
        for mut bytes in [request.encode(), response.encode(), message.encode()] {
            let at = at.index(bytes.len());
            bytes[at] = byte;
            read(&bytes);
            read(&bytes[..at]);
        }
    }

    #[test]
    fn trailing_bytes_are_refused(request in peer_request(), response in peer_response()) {
        let longer = |bytes: Vec<u8>| [bytes, vec![0]].concat();
        let route = request.route();
        prop_assert!(PeerRequest::decode(route, &longer(request.encode())).is_err());
        prop_assert!(PeerResponse::decode(&longer(response.encode())).is_err());
    }
}

#[test]
fn a_batch_unpacks_up_to_its_limit_only() {
    let unpacked = |bytes: usize| {
        let plain = vec![0; bytes];
        let packed = zstd::bulk::compress(&plain, 1).unwrap();
        let announced = u32::try_from(bytes).unwrap();
        decode::<VersionBatch>("batch", &encode(&(announced, packed))).unwrap().unpack()
    };
    // Zeros are an empty list, followed by trailing bytes.
    assert_eq!(unpacked(1), Ok(Vec::new()));
    assert_eq!(unpacked(MAX_BATCH_BYTES + 1), Err(WireError("batch")));
}

#[test]
fn a_batch_that_is_larger_than_announced_is_refused() {
    let packed = zstd::bulk::compress(&vec![0; 10_000_000], 1).unwrap();
    let batch: VersionBatch = decode("batch", &encode(&(1u32, packed))).unwrap();
    assert_eq!(batch.unpack(), Err(WireError("batch")));
}

#[test]
fn a_length_without_bytes_allocates_nothing() {
    let four_thousand_million = [0xff, 0xff, 0xff, 0xff, 0x0f];
    let list = [&[0][..], &four_thousand_million].concat();
    assert!(decode::<Vec<EncodedVersion>>("batch", &list[1..]).is_err());
    assert!(PeerResponse::decode(&[vec![3; 33], list].concat()).is_err());
}

#[test]
fn the_bytes_of_protocol_1_are_stable() {
    let at = |millis| Timestamp::at(UnixMillis(millis));
    let watermarks = Watermarks {
        clock: at(1),
        replicated_up_to: at(2),
        purge_horizon: at(3),
        member_list: MemberListId(4),
    };
    let of_pulse = "000001000000000000000200000000000000030000000000\
                    0400000000000000";
    let hex = |bytes: &[u8]| {
        let digits: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        digits.concat()
    };
    let run = RunId::of(0x0403_0201);
    assert_eq!(hex(&PeerRequest::Begin(watermarks).encode()), of_pulse);
    assert_eq!(
        hex(&PeerRequest::ConfirmSync(watermarks, run).encode()),
        format!("{of_pulse}01020304")
    );
    assert_eq!(
        hex(&PeerResponse::Begun(watermarks, run).encode()),
        format!("01{of_pulse}01020304")
    );
    assert_eq!(hex(&PeerResponse::SyncConfirmed(watermarks).encode()), format!("05{of_pulse}"));
    assert_eq!(hex(&PeerResponse::Refused(Refusal::RefusedNodeIsStale).encode()), "0802");
    let from = FetchAllStart { position: TreePosition(1), revisions_since: UnixMillis(2) };
    assert_eq!(hex(&PeerRequest::FetchAll(watermarks, from).encode()), format!("{of_pulse}0102"));
    let empty = PeerRequest::Push(watermarks, None, VersionBatch::default());
    assert_eq!(hex(&empty.encode()), format!("{of_pulse}000000"));
    let frame = Frame {
        watermarks,
        wall: UnixMillis(5),
        log_epoch: 6,
        position: 7,
        log_end: 8,
        bytes_behind: 8,
        versions: VersionBatch::default(),
        interval: None,
    };
    assert_eq!(hex(&frame.encode()), format!("00{of_pulse}05060708080000"));
    let position = LogPosition { log_epoch: 6, position: 7 };
    let request = StreamRequest { watermarks, position };
    assert_eq!(hex(&request.encode()), format!("{of_pulse}060701"));
}

#[test]
fn equal_nodes_sync_in_less_than_200_bytes() {
    let store = Store::of(200);
    let watermarks = Watermarks {
        clock: Timestamp::MAX,
        replicated_up_to: Timestamp::MAX,
        purge_horizon: Timestamp::MAX,
        member_list: MemberListId(u64::MAX),
    };
    let run = RunId::of(u64::MAX);
    let (_, request) = Reconciler::start(Timestamp::MAX, &store);
    let response = reconciliation::respond(&request, &store).unwrap().response;
    let questions = [
        PeerRequest::Begin(watermarks),
        PeerRequest::Compare(run, HorizonId::of(Timestamp::MAX), request),
        PeerRequest::ConfirmSync(watermarks, run),
    ];
    let answers = [
        PeerResponse::Begun(watermarks, run),
        PeerResponse::Compared(response),
        PeerResponse::SyncConfirmed(watermarks),
    ];
    let asked: usize = questions.iter().map(|request| request.encode().len()).sum();
    let answered: usize = answers.iter().map(|response| response.encode().len()).sum();
    // The count of a million records takes two more bytes in each direction.
    assert!(asked + answered + 2 * 2 < 200, "{asked} and {answered}");
}

/// Some records, and their tree.
struct Store {
    rows: Vec<IndexRow>,
    tree: DigestTree,
}

impl Store {
    fn of(records: u8) -> Self {
        let key = DigestKey::new([7; 32]);
        let mut rows: Vec<IndexRow> = (0..records).map(|number| listed(&key, number)).collect();
        rows.sort_by_key(|row| row.position);
        let mut tree = DigestTree::new(2);
        for row in &rows {
            tree.add(DigestItem { position: row.position, hash: row.hash });
        }
        Self { rows, tree }
    }
}

fn listed(key: &DigestKey, number: u8) -> IndexRow {
    let record = RecordId::value(Key::client(&number.to_string()).unwrap()).encode();
    let entry =
        VersionRef { timestamp: Timestamp::from_bits(1), uuid: VersionId::from_bytes([1; 16]) };
    IndexRow {
        position: key.position(&record),
        hash: key.item_hash(&record, &entry),
        record,
        version: entry,
    }
}

impl Replica for Store {
    type Error = Infallible;

    fn depth(&self) -> u32 {
        self.tree.depth()
    }

    fn summary(&self, level: u32, index: u64) -> Summary {
        self.tree.summary(level, usize::try_from(index).unwrap())
    }

    fn list(
        &self,
        start: TreePosition,
        end: Option<TreePosition>,
        limit: usize,
    ) -> Result<Vec<IndexRow>, Infallible> {
        let within =
            |row: &&IndexRow| start <= row.position && end.is_none_or(|end| row.position < end);
        Ok(self.rows.iter().filter(within).take(limit).cloned().collect())
    }
}
