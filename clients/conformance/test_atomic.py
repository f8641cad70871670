"""Batches of which a node writes everything or nothing."""

import pytest

from cluster import eventually
from library import complete_only, fails
from proxy import lose_response, respond, too_few_acks


def put(key, value, **options):
    return {"op": "put", "key": key, "value": value} | options


def delete(key, **options):
    return {"op": "delete", "key": key} | options


def content(client, prefix):
    return {key.removeprefix(f"{prefix}/"): entry["value"] for key, entry in client.tree(prefix)}


@complete_only
def test_all_operations_are_written_and_each_put_has_its_version(client, key):
    old = client.put(f"{key}/old", value=0)["uuid"]
    items = [put(f"{key}/a", 1, if_absent=True), delete(f"{key}/old", if_match=old), delete(f"{key}/absent")]
    versions = client.atomic(items=[*items, put(f"{key}/b", None, ttl=3600)], acks="all")
    assert content(client, key) == {"a": 1, "b": None}
    uuids = [client.get(f"{key}/a")["uuid"], None, None, client.get(f"{key}/b")["uuid"]]
    assert [(version or {}).get("uuid") or None for version in versions] == uuids
    assert client.atomic(items=[]) == []


@complete_only
def test_one_refused_operation_fails_the_call_and_nothing_is_written(client, connect, cluster, proxy, key):
    client.batch(items=[put(f"{key}/a", 0), put(f"{key}/b", 0)])
    writer = connect(proxy, token=cluster.new_token(scopes=["read", "write"])["token"])
    for library, last, error in [
        (client, put(f"{key}/b", 1, if_absent=True), rf"ConditionFailed \[condition-failed].*{key}/b"),
        (writer, delete(f"{key}/b"), f"Forbidden.*{key}/b"),
        (client, put(f"{key}/a", 2), f"Other.*{key}/a"),
        (client, {"op": "get", "key": f"{key}/b"}, "Other"),
    ]:
        with fails(error):
            library.atomic(items=[put(f"{key}/a", 1), last])
        assert content(client, key) == {"a": 0, "b": 0}


@complete_only
def test_only_unconditional_puts_are_repeated_after_a_lost_response(client, proxy, key):
    proxy.faults = [lose_response]
    client.atomic(items=[put(f"{key}/a", 1), put(f"{key}/b", 1)])
    assert proxy.count("POST") == 2
    for value, last in [(2, put(f"{key}/c", 1, if_absent=True)), (3, delete(f"{key}/b"))]:
        proxy.faults, proxy.requests = [lose_response], []
        with fails("OutcomeUnknown"):
            client.atomic(items=[put(f"{key}/a", value), last])
        assert (proxy.count("POST"), client.value(f"{key}/a")) == (1, value)


@complete_only
def test_an_error_does_not_deny_that_a_batch_was_written(client, proxy, key):
    refusal = respond(422, "content-wrong")
    for value, faults, error in [(1, [lose_response, refusal], "OutcomeUnknown"), (2, [too_few_acks], "Unack")]:
        proxy.faults = faults
        with fails(error) as failure:
            client.atomic(items=[put(key, value)], acks="1")
        assert (client.value(key), "nothing was written" in str(failure.value)) == (value, False)


@complete_only
def test_the_session_covers_the_batch(client, proxy, key):
    sessions = []

    def note_session(exchange):
        with exchange.upstream() as response:
            sessions.append(response.getheader("kvs-session"))
            exchange.begin(response.status, response.getheaders())
            exchange.wfile.write(response.read())

    proxy.faults = [note_session]
    client.atomic(items=[put(f"{key}/a", 1), put(f"{key}/b", 1)])
    client.get(f"{key}/b")
    assert sessions[0] in proxy.requests[-1][1]["kvs-session"]


@pytest.mark.parametrize("kind", ["live", "bind"])
def test_a_follower_on_another_node_calls_back_once_with_all_of_a_batch(connect, cluster, proxies, key, kind):
    follower = connect(proxies[1])
    cluster.put_together(key, name="0", port=1)
    follower.call(kind, key)
    for number in range(1, 7):
        # The keys at both ends are more than a frame of the replication apart.
        padding = [put(f"{key}/padding{n}", "x" * 400_000 * (number % 2)) for n in range(4)]
        debug = put(f"{key}/debug", True) if number % 2 else delete(f"{key}/debug")
        cluster.batch([put(f"{key}/name", str(number)), *padding, debug, put(f"{key}/port", number + 1)], atomic=True)
        eventually(lambda number=number: len(follower.calls()) >= number)
    shown = [call.get("values") or call["value"] for call in follower.calls()]
    expected = [(str(number), bool(number % 2), number + 1) for number in range(1, 7)]
    assert [(values["name"], values.get("debug", False), values["port"]) for values in shown] == expected
