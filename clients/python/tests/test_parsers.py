"""Properties of the parsers. KVS_FUZZ_RUNS tries so many new inputs instead of the fixed ones."""

import json
import os

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from kvs import _json
from kvs._settings import base_urls
from kvs._sse import Event, Parser

RUNS = int(os.getenv("KVS_FUZZ_RUNS", "0"))
seeded = settings(
    max_examples=RUNS or 200,
    derandomize=not RUNS,
    database=None,
    deadline=None,
    suppress_health_check=list(HealthCheck),
)
sizes = st.integers(1, 40)
scalars = st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text()


def parse(text, size):
    parser = Parser()
    return [event for at in range(0, len(text), size) for event in parser.feed(text[at : at + size])]


@seeded
@given(st.lists(st.text("a :\nä\u2028\x85🧦")), st.sampled_from(["\n", "\r\n"]), sizes)
def test_complete_events_survive_any_chunking(texts, newline, size):
    blocks = [": hi\nevent: put\nid:7\ndata: " + text.replace("\n", "\ndata: ") + "\n\n" for text in texts]
    stream = "".join([*blocks, "id: incomplete\n"]).replace("\n", newline)
    assert parse(stream.encode(), size) == [Event("put", "7", text) for text in texts]


@seeded
@given(st.lists(st.binary() | st.sampled_from([b"\n", b"\n\n", b"\r", b"data:", b"id: "])).map(b"".join), sizes)
def test_chunking_does_not_matter_for_any_bytes(stream, size):
    assert parse(stream, size) == parse(stream, len(stream) + 1)


@seeded
@given(st.recursive(scalars, lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner), max_leaves=10))
def test_json_is_that_of_the_standard_library(value):
    assert _json.dumps(value) == json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    assert _json.loads(_json.dumps(value)) == value


@seeded
@given(st.from_regex(r"-?[1-9][0-9]{0,30}(\.[0-9]{1,30})?([eE][+-]?[0-9]{1,3})?", fullmatch=True))
def test_numbers_keep_their_digits(text):
    assert _json.dumps(_json.loads(text)) == text


@pytest.mark.parametrize("text", ['"\\ud800"', "9" * 5000], ids=["surrogate", "long integer"])
def test_json_that_python_cannot_convert_survives(text):
    assert _json.dumps(_json.loads(text)) == text


def test_scheme_and_port_are_optional():
    urls = ["http://db1:8080", "http://db1:80/kvs", "http://[::1]:8080", "https://db1"]
    assert base_urls("db1, db1:80/kvs/,[::1],https://db1") == urls
