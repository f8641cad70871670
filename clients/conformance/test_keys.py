from urllib.parse import quote

import pytest

from cluster import eventually
from library import complete_only, fails

BYTES = {"type": "image/png", "base64": "AP/+Cg0="}

pytestmark = complete_only


def test_values_return_as_they_were_written(client, key):
    for value in [None, False, 0, "", 'ä<&>"\u2028🧦', [1.5, {"__proto__": {}}], 2**70 + 1, "x" * 900_000]:
        written = client.put(key, value=value)
        assert client.get(key) == {"uuid": written["uuid"], "value": value}
    for blob in [BYTES, {"type": "text/plain", "base64": ""}]:
        client.put(key, **blob)
        assert client.value(key) == blob


def test_numbers_keep_their_digits(client, cluster, key, language):
    cluster.write("PUT", f"/kv/{key}", "[9007199254740993, 1.10, 0.10000000000000000001]")
    client.send("get", key)
    fractions = ["1.1", "0.1"] if language == "typescript" else ["1.10", "0.10000000000000000001"]
    assert client.receive(parse_float=str)["value"] == [9007199254740993, *fractions]


def test_keys_stay_text(client, proxy, key):
    for name in ["a b+c", "?raw#x", "%2e%2e", "%2F", "a\\b", "ä🧦", "a;b=c&d", "...", " "]:
        client.put(f"{key}/{name}", value=1)
        assert proxy.node.request("GET", quote(f"/kv/{key}/{name}") + "?raw") == (200, "1"), name


def test_what_would_change_the_meaning_of_a_request_is_not_sent(client, proxy):
    for key in ["", "a//b", "a/", "../api/users", "a/./b", "a/_metadata"]:
        with fails("key-malformed"):
            client.put(key, value={})
    with fails("header-malformed"):
        client.put("a", type="text/plain\r\nif-match: *", base64="")
    assert proxy.requests == []


def test_patch_delete_and_history(client, key):
    first = client.put(key, value={"a": 1, "b": 2})["uuid"]
    second = client.patch(key, value={"a": None, "c": 3})["uuid"]
    assert client.value(key) == {"b": 2, "c": 3}
    assert client.history(key) == [[second, "put", True], [first, "put", False]]
    assert client.revision(key, revision=first)["value"] == {"a": 1, "b": 2}
    client.delete(key)
    for call in (client.get, client.delete):
        with fails(r"NotFound \[key-absent]"):
            call(key)


def test_conditions(client, key):
    old = client.put(key, value={}, if_absent=True)["uuid"]
    new = client.put(key, value={}, if_match=old)["uuid"]
    for op, condition in [("put", {"if_absent": True})] + [
        (op, {"if_match": old}) for op in ("put", "patch", "delete")
    ]:
        with fails("ConditionFailed"):
            client.call(op, key, value={}, **condition)
    client.delete(key, if_match=new)


def test_values_expire(client, key):
    client.put(f"{key}/a", value=1, ttl=1)
    assert "ok" in client.batch(items=[{"op": "put", "key": f"{key}/b", "value": 1, "ttl": 1}])[0]
    client.put(f"{key}/c", value=1, ttl=900)
    eventually(lambda: client.list(key), [["c", True, False]])


@pytest.mark.parametrize("copies", [{"acks": "3"}, {"sites": 2}], ids=["acks", "sites"])
def test_a_write_is_refused_without_enough_copies(client, proxy, key, copies):
    client.send("put", key, value=1, **copies)
    eventually(lambda: 503 in proxy.statuses)
    assert proxy.node.request("GET", f"/kv/{key}")[0] == 404


def test_lists_and_trees_have_all_pages(client, key):
    names = [f"{number:03}" for number in range(520)]
    client.batch(items=[{"op": "put", "key": f"{key}/{name}/x", "value": name} for name in names])
    assert client.list(key) == [[name, False, True] for name in names]
    assert [(key, entry["value"]) for key, entry in client.tree(key)] == [(f"{key}/{name}/x", name) for name in names]
    assert [key, False, True] in client.list("")


def test_each_operation_of_a_batch_has_its_own_result(client, key):
    a, b, c = (f"{key}/{name}" for name in "abc")
    old = client.put(c, value=1)["uuid"]
    items = [
        {"op": "put", "key": a, "value": None},
        {"op": "put", "key": b, **BYTES},
        {"op": "put", "key": c, "value": 2, "if_absent": True},
        {"op": "delete", "key": c, "if_match": old},
        *({"op": "get", "key": key} for key in (a, b, c)),
    ]
    put, _, refused, deleted, json, blob, missing = client.batch(items=items, acks="all")
    assert json["ok"] == {"uuid": put["ok"]["uuid"], "value": None}
    assert blob["ok"]["value"] == BYTES
    assert "ok" in deleted
    assert refused["error"].startswith("ConditionFailed")
    assert missing["error"].startswith("NotFound")
    assert client.batch(items=[]) == []


def test_the_error_names_a_missing_key(client, key):
    for op in ("get", "delete"):
        with fails(f"NotFound.*{key}"):
            client.call(op, key)
