"""Properties of the parsers. KVS_FUZZ_RUNS tries so many new inputs instead of the fixed ones."""

import ipaddress
import json
import os

import httpx
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from kvs import _document, _json
from kvs._proxies import is_direct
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


@seeded
@given(st.ip_addresses(), st.integers(1, 32), st.sampled_from(["{}", " {} ,", "x,,{}", "1.2.3.4/99, {}"]))
def test_no_proxy_matches_exactly_the_addresses_of_a_network(address, bits, template):
    address = getattr(address, "ipv4_mapped", None) or address
    server = httpx.URL(scheme="http", host=str(address))
    other = type(address)(int(address) ^ 1 << address.max_prefixlen - bits)
    assert is_direct(server, template.format(ipaddress.ip_network((address, bits), strict=False)))
    assert is_direct(server, template.format(f"{other}/{bits}")) == address.is_loopback


@seeded
@given(st.text("[]:/.*%0189af \n"))
def test_no_entry_of_no_proxy_disturbs_the_others(entry):
    assert is_direct(httpx.URL("http://db.test"), f"{entry},test")
    assert is_direct(httpx.URL("http://[fd00::1]"), f"{entry},fd00::/8")


@pytest.mark.parametrize(
    ("server", "matching", "others"),
    [
        ("http://a.b:81", "* b .b *.b A.B a.b. a.b:81 http://a.b", "a .a.b xb a.b:80 https://a.b . :81"),
        ("https://[fd00::1]", "fd00::1 [fd00::1] [fd00::1]:443 fd00::/8 fd00::/8:443", "[fd00::1]:80 ::1 0.0.0.0/0"),
        ("http://10.1.2.3", "10.1.2.3:80 10.9.9.9/8 10.0.0.0/8:80", "2.3 10.0.0.0/8:81 10.0.0.0/33"),
    ],
)
def test_the_entries_of_no_proxy(server, matching, others):
    entries = f"{matching} {others}".split()
    assert [entry for entry in entries if is_direct(httpx.URL(server), entry)] == matching.split()


def leaves(document, path=()):
    if not isinstance(document, dict):
        return {"/".join(path): document}
    return {name: leaf for key, member in document.items() for name, leaf in leaves(member, (*path, key)).items()}


trees = st.recursive(st.integers(), lambda inner: st.dictionaries(st.sampled_from(["a", "a-", "b"]), inner, min_size=1))


@seeded
@given(trees, trees)
def test_a_tree_of_keys_is_the_same_as_one_document(document, defaults):
    before = json.dumps([document, defaults])
    assert _document.build(leaves(document)) == document
    assert _document.build(leaves(document), defaults) == _document.build({"": document}, defaults)
    assert leaves(document).items() <= leaves(_document.build({"": document}, defaults)).items()
    assert json.dumps([document, defaults]) == before


def test_scheme_and_port_are_optional():
    urls = ["https://db1:8080", "https://db1:80/kvs", "http://db1", "https://db1"]
    assert base_urls("db1, db1:80/kvs/,http://db1,https://db1") == urls
    for host in "[::1]", "LocalHost", "127.9.0.1":
        assert base_urls(host) == [f"http://{host}:8080"]
    for host in "[fd00::1]", "10.0.0.1", "localhost.test", "127.0.0.1.test":
        assert base_urls(host) == [f"https://{host}:8080"]
