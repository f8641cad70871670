use proptest::option;
use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::fields::{Edit, Field, FieldWrites};
use crate::version::Lineage;

fn uuid() -> impl Strategy<Value = Uuid> {
    any::<u128>().prop_map(Uuid::from_u128)
}

fn value() -> impl Strategy<Value = Value> {
    let content_type = prop_oneof![Just("application/json"), Just("text/plain"), Just("image/png")];
    let bytes = prop_oneof![
        prop::collection::vec(any::<u8>(), 0..80),
        (1usize..3000).prop_map(|length| vec![b'z'; length]),
    ];
    (content_type, bytes, any::<bool>()).prop_map(|(name, bytes, compress)| {
        let content_type = ContentType::parse(name).unwrap();
        if compress {
            Value::compressed(content_type, bytes.into(), 3)
        } else {
            Value::plain(content_type, bytes.into())
        }
    })
}

fn meta() -> impl Strategy<Value = Meta> {
    let acks =
        option::of((1u16..=0x101).prop_filter_map("a number of nodes", RequiredAcks::from_bits));
    (
        option::of(uuid()),
        option::of(uuid()),
        option::of(0u64..0x1000),
        option::of(any::<u32>()),
        acks,
        option::of(1..=u8::MAX),
    )
        .prop_map(|(owner, group, mode, ttl, acks, sites)| Meta {
            owner: owner.map(UserId::new),
            group: group.map(GroupId::new),
            mode: mode.map(|bits| Mode::from_bits(bits).unwrap()),
            ttl: ttl.map(|millis| Duration::from_millis(millis.into())),
            acks,
            sites: sites.and_then(NonZeroU8::new),
        })
}

fn body() -> impl Strategy<Value = Body> {
    prop_oneof![value().prop_map(Body::Value), meta().prop_map(Body::Meta), Just(Body::Tombstone)]
}

fn vector(entries: Vec<([u8; 6], u64)>) -> VersionVector {
    let mut vector = VersionVector::default();
    for (node, timestamp) in entries {
        vector.add_entry(NodeTag(node), Timestamp::from_bits(timestamp));
    }
    vector
}

/// What a format keeps of a version.
fn kept(version: Version, format: Format) -> Version {
    let body = match version.body {
        Body::Meta(meta) => Body::Meta(Meta {
            acks: meta.acks.filter(|_| format >= Format::Three),
            sites: meta.sites.filter(|_| format >= Format::Four),
            ..meta
        }),
        body => body,
    };
    let replaced =
        if format >= Format::Three { version.replaced } else { VersionVector::default() };
    Version { replaced, body, ..version }
}

prop_compose! {
    fn version()(
        timestamp in any::<u64>(),
        node in uuid(),
        started in any::<u64>(),
        id in uuid(),
        created in option::of(any::<u64>()),
        owner in option::of(uuid()),
        expires in option::of(any::<u64>()),
        replaced in prop::collection::vec((any::<[u8; 6]>(), any::<u64>()), 0..4),
        body in body(),
    ) -> Version {
        let timestamp = Timestamp::from_bits(timestamp);
        Version {
            timestamp,
            origin: Origin { node: NodeId::new(node), first_started: UnixMillis(started) },
            uuid: VersionId::new(id),
            created_at: created.map_or(timestamp.millis(), UnixMillis),
            owner: owner.map(UserId::new),
            expires_at: expires.map(UnixMillis),
            replaced: vector(replaced),
            fields: None,
            lineage: None,
            body,
        }
    }
}

prop_compose! {
    fn version_with_lineage()(
        version in version(),
        previous in option::of(any::<u64>()),
        author in option::of(uuid()),
        is_by_owner in any::<bool>(),
    ) -> Version {
        let author = if is_by_owner { version.owner } else { author.map(UserId::new) };
        Version { lineage: Some(Lineage { previous: previous.map(Timestamp::from_bits), author }), ..version }
    }
}

prop_compose! {
    fn local()(sequence in any::<u64>(), revisions in prop::collection::vec((any::<u64>(), uuid()), 0..5)) -> LocalFields {
        let revision = |(timestamp, id)| RevisionId { timestamp: Timestamp::from_bits(timestamp), uuid: VersionId::new(id) };
        LocalFields { sequence, revisions: revisions.into_iter().map(revision).collect() }
    }
}

prop_compose! {
    fn version_with_fields()(
        version in version(),
        latest in version_with_lineage(),
        whole in option::of(version()),
        edits in prop::collection::vec((1u8..=9, version(), any::<u64>(), meta()), 0..4),
    ) -> Version {
        let edit = |(field, write, ranks_at, above): (u8, Version, u64, Meta)| {
            let edit = Edit { write: write.head(), ranks_at: Timestamp::from_bits(ranks_at), above };
            (Field::from_byte(field).unwrap(), edit)
        };
        let (whole, edits) = (whole.as_ref().map(Version::head), edits.into_iter().map(edit).collect());
        Version { fields: Some(Arc::new(FieldWrites { latest: latest.head(), whole, edits })), ..version }
    }
}

fn format() -> impl Strategy<Value = Format> {
    prop::sample::select(&Format::ALL[..])
}

proptest! {
    #[test]
    fn a_row_has_only_its_own_value(version in version(), own in value(), other in value(), format in format()) {
        let version = Version { body: Body::Value(own.clone()), ..version };
        let row = encode_row_value(&LocalFields::default(), &version, format);
        let row = RowHead::decode(&row).unwrap();
        let retyped = Value { content_type: other.content_type.clone(), ..own.clone() };
        for value in [&own, &other, &retyped] {
            prop_assert_eq!(row.has_value(value), *value == own);
        }
    }

    #[test]
    fn a_version_decodes_to_itself(version in version(), format in format()) {
        let bytes = encode(&version, format);
        prop_assert_eq!(format_of(&bytes), Some(format));
        prop_assert_eq!(decode(&bytes.into()), Ok(kept(version, format)));
    }

    #[test]
    fn lineage_and_writes_of_fields_are_kept_whatever_format_is_asked_for(
        local in local(),
        version in prop_oneof![version_with_lineage(), version_with_fields()],
        format in format(),
    ) {
        let value = Bytes::from(encode_row_value(&local, &version, format));
        prop_assert_eq!(format_of(&value), Some(Format::Four));
        prop_assert_eq!(decode_row_head(&value), Ok((local, version.head())));
        prop_assert_eq!(version_in_row_value(&value), Some(encode(&version, format)));
        prop_assert_eq!(decode(&encode(&version, format).into()), Ok(version));
    }

    #[test]
    fn a_value_that_is_read_without_a_copy_is_checked(local in local(), version in version()) {
        let mut value = encode_row_value(&local, &version, Format::NEWEST);
        let last = value.len() - CHECKSUM - 1;
        value[last] ^= 1;
        if let Ok(row) = RowHead::decode(&value) {
            prop_assert_eq!(row.plain_value(), Err(DecodeError::Checksum));
        } else {
            // Without a body, the changed byte is one of the head.
            prop_assert_eq!(version.body, Body::Tombstone);
        }
    }

    /// Heads are decoded without the checksum.
    #[test]
    fn no_change_of_the_writes_of_fields_makes_decoding_panic(
        version in version_with_fields(),
        at: prop::sample::Index,
        byte: u8,
        end: prop::sample::Index,
    ) {
        let mut bytes = encode_row_value(&LocalFields::default(), &version, Format::Four);
        *at.get_mut(&mut bytes) = byte;
        let _ = decode_row_head(&bytes);
        prop_assert!(decode_row_head(&bytes[..end.index(60)]).is_err());
    }

    #[test]
    fn a_changed_bit_is_noticed_from_format_2_on(version in version(), newest: bool, at in any::<prop::sample::Index>(), bit in 0..8) {
        let mut bytes = encode(&version, if newest { Format::NEWEST } else { Format::Two });
        let at = 1 + at.index(bytes.len() - 1);
        bytes[at] ^= 1u8 << bit;
        prop_assert_eq!(decode(&bytes.into()), Err(DecodeError::Checksum));
    }

    #[test]
    fn a_row_and_its_head_decode_to_themselves(
        local in local(),
        version in version(),
        format in format(),
    ) {
        let value = Bytes::from(encode_row_value(&local, &version, format));
        prop_assert_eq!(version_in_row_value(&value), Some(encode(&version, format)));
        let version = kept(version, format);
        prop_assert_eq!(decode_row_head(&value), Ok((local.clone(), version.head())));
        let row = RowHead::decode(&value).unwrap();
        prop_assert_eq!(&row.head, &version.head());
        prop_assert_eq!(decode_row_version(&value), Ok(version.clone()));
        let plain = match &version.body {
            Body::Value(Value { data: Data::Plain(bytes), .. }) => Some(&bytes[..]),
            _ => None,
        };
        prop_assert_eq!(row.plain_value(), Ok(plain));
        let decompressed = match &version.body {
            Body::Value(value @ Value { data: Data::Zstd { .. }, .. }) => Some(value.len()),
            _ => None,
        };
        prop_assert_eq!(row.decompressed_len(), decompressed);
        prop_assert_eq!(decode_row_value(&value), Ok((local, version)));
    }

    #[test]
    fn no_bytes_make_decoding_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), format in option::of(format())) {
        let mut bytes = bytes;
        if let (Some(format), Some(first)) = (format, bytes.first_mut()) {
            *first = format.number();
        }
        let bytes = Bytes::from(bytes);
        let _ = decode_row_head(&bytes);
        let _ = decode_row_value(&bytes);
        let _ = decode_row_version(&bytes);
        let _ = RowHead::decode(&bytes).map(|row| (row.plain_value(), row.decompressed_len()));
        if let Ok(version) = decode(&bytes) {
            prop_assert_eq!(decode(&encode(&version, Format::NEWEST).into()), Ok(version));
        }
    }

    #[test]
    fn every_cut_before_the_body_is_noticed(
        local in local(),
        version in version(),
        format in format(),
        cut in 0usize..60,
    ) {
        let value = encode_row_value(&local, &version, format);
        let head = 58;
        let cut = &value[..cut.min(head - 1)];
        prop_assert!(decode_row_head(cut).is_err());
    }
}

#[test]
fn an_unknown_format_is_named() {
    let error = decode(&Bytes::from_static(&[5, 0])).unwrap_err();
    assert_eq!(error.to_string(), "format 5 is unknown; this build reads formats 1 to 4");
}

/// Data of existing nodes must remain readable.
#[test]
fn the_bytes_of_all_formats_are_stable() {
    let version = Version {
        timestamp: Timestamp::from_bits(0x0102_0304_0506_0708),
        origin: Origin { node: NodeId::from_bytes([0xaa; 16]), first_started: UnixMillis(9) },
        uuid: VersionId::from_bytes([0xbb; 16]),
        created_at: UnixMillis(7),
        owner: Some(UserId::from_bytes([0xcc; 16])),
        expires_at: Some(UnixMillis(8)),
        replaced: VersionVector::default(),
        fields: None,
        lineage: None,
        body: Body::Value(Value::plain(
            ContentType::parse("a/b").unwrap(),
            Bytes::from_static(b"hi"),
        )),
    };
    let revision =
        RevisionId { timestamp: Timestamp::from_bits(5), uuid: VersionId::from_bytes([0xdd; 16]) };
    let local = LocalFields { sequence: 3, revisions: vec![revision] };
    let value = encode_row_value(&local, &version, Format::One);
    let mut expected = vec![1, 3, 0, 0, 0, 0, 0, 0, 0, 1, 5, 0, 0, 0, 0, 0, 0, 0];
    expected.extend([0xdd; 16]);
    expected.extend([0b0101_1100, 8, 7, 6, 5, 4, 3, 2, 1]);
    expected.extend([0xaa; 16]);
    expected.extend([9, 0, 0, 0, 0, 0, 0, 0]);
    expected.extend([0xbb; 16]);
    expected.extend([8, 0, 0, 0, 0, 0, 0, 0]);
    expected.extend([0xcc; 16]);
    expected.extend([7, 0, 0, 0, 0, 0, 0, 0]);
    expected.extend([3, b'a', b'/', b'b', b'h', b'i']);
    assert_eq!(value, expected);
    expected[0] = 2;
    expected.extend(crc32c::crc32c(&expected[1 + 8 + 1 + 24..]).to_le_bytes());
    assert_eq!(encode_row_value(&local, &version, Format::Two), expected);
    let replaced = vector(vec![([0xee; 6], 4)]);
    let newest = encode(&Version { replaced, ..version }, Format::Three);
    let body = newest.len() - 4 - 6;
    assert_eq!((newest[0], newest[1]), (3, 0b1101_1100));
    assert_eq!(
        newest[body - 15..body],
        [1, 0xee, 0xee, 0xee, 0xee, 0xee, 0xee, 4, 0, 0, 0, 0, 0, 0, 0]
    );
}
