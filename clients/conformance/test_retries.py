import time

import pytest

from cluster import eventually
from library import COMPLETE, DRIVERS, check_search, complete_only, fails, fails_at_timeout
from proxy import hang, lose_response, respond, too_few_acks, truncate_body


@complete_only
def test_a_node_that_is_down_is_left(connect, proxies, key):
    proxies[0].down()
    client = connect(*proxies)
    client.put(key, value=1, if_absent=True)
    proxies[0].up()
    proxies[1].down()
    assert client.value(key) == 1


@complete_only
def test_a_frozen_node_is_left_and_gets_no_write(connect, cluster, proxies, key):
    cluster.put(key, 1)
    proxies[0].freeze()
    reader = connect(*proxies)
    reader.send("get", key)
    connect(*proxies).put(f"{key}/a", value=1, if_absent=True)
    assert reader.receive()["value"] == 1
    assert proxies[0].count("PUT") == 0


@complete_only
def test_a_node_that_is_cut_off_is_left(connect, cluster, proxies, key):
    cluster.put(key, 1)
    proxies[0].headers["kvs-cut-off"] = "9"
    client = connect(*proxies)
    eventually(lambda: client.value(key) == 1 and proxies[1].count("GET") > 0)


@pytest.mark.parametrize("op", ["put", "get"])
@complete_only
def test_the_first_requests_avoid_a_node_that_is_cut_off(connect, cluster, proxies, key, op):
    def avoids_node(client):
        proxies[0].requests.clear()
        assert all("ok" in outcome for outcome in client.parallel(items=[{"op": op, "key": key, "value": 1}] * 3))
        return proxies[0].requests == []

    connect(cluster.nodes[1]).put(key, value=1, acks="2")
    proxies[0].headers["kvs-cut-off"] = "9"
    proxies[1].down()
    check_search(lambda: connect(*proxies, cluster.nodes[1]), avoids_node)
    connect(*proxies).put(key, value=2)


@complete_only
def test_the_search_for_a_node_in_contact_asks_for_the_session(connect, proxies, key):
    proxies[1].faults = [respond(503, "session-behind")] * 1000
    client = connect(*proxies)
    client.put(key, value=1)
    proxies[0].headers["kvs-cut-off"] = "9"
    eventually(lambda: client.value(key) == 1 and proxies[1].count("POST") > 0)
    assert all("kvs-session" in headers for method, headers in proxies[1].requests if method == "POST")


@complete_only
def test_a_full_disk_is_an_error_only_on_all_nodes(connect, proxies, key):
    client = connect(*proxies)
    proxies[0].faults = [respond(507, "disk-full")] * 1000
    client.put(key, value=1)
    proxies[1].faults = proxies[0].faults.copy()
    with fails(r"Other \[disk-full]"):
        client.put(key, value=2)


@complete_only
def test_a_read_is_repeated_after_any_fault(client, cluster, proxy, key):
    cluster.put(key, 1)
    proxy.faults = [lose_response, truncate_body, respond(502), respond(504)]
    assert client.value(key) == 1
    proxy.faults = [lose_response]
    assert client.batch(items=[{"op": "get", "key": key}])[0]["ok"]["value"] == 1


@complete_only
def test_any_write_is_repeated_after_a_refusal(client, proxy, key):
    proxy.faults = [respond(503, "syncing"), respond(429, "too-many-requests"), respond(409, "contended")]
    client.put(key, value=1, if_absent=True)
    assert proxy.count("PUT") == 4


@complete_only
def test_an_idempotent_write_is_repeated_after_a_broken_connection(client, proxy, key):
    for op in ("put", "patch", "delete"):
        proxy.faults = [lose_response]
        client.call(op, key, value={})
        assert proxy.count(op.upper()) == 2


@complete_only
def test_other_writes_are_sent_once(client, proxy, key):
    for fault, op, arguments in [
        (lose_response, "put", {"value": 1, "if_absent": True}),
        (respond(503), "put", {"value": 1, "if_absent": True}),
        (respond(504), "put", {"value": 1}),
        (respond(500, "internal"), "put", {"value": 1}),
        (lose_response, "delete", {"acks": "2"}),
        (lose_response, "batch", {"items": [{"op": "delete", "key": key}, {"op": "put", "key": key, "value": 1}]}),
    ]:
        proxy.faults, proxy.requests = [fault], []
        with fails("OutcomeUnknown"):
            client.call(op, key, **arguments)
        assert len(proxy.requests) == 1


@complete_only
def test_a_refusal_does_not_hide_that_an_earlier_attempt_may_have_been_applied(client, proxy, key):
    proxy.faults = [lose_response, respond(401, "token-expired")]
    with fails("OutcomeUnknown"):
        client.put(key, value=1)


@complete_only
def test_a_write_that_a_frozen_node_may_still_apply_is_not_repeated(connect, proxy, key):
    proxy.faults = [hang]
    with fails("OutcomeUnknown|Unavailable") as error:
        connect(proxy, timeout=5).put(key, value=1)
    # On a stalled machine, the time can be over before the write is sent.
    assert proxy.count("PUT") <= ("OutcomeUnknown" in str(error.value))


@complete_only
def test_a_202_is_no_success(client, proxy, key):
    proxy.faults = [too_few_acks]
    with fails("Unacknowledged"):
        client.put(key, value=1, acks="1")
    assert (client.value(key), proxy.count("PUT")) == (1, 1)


@complete_only
def test_nothing_is_sent_before_retry_after(connect, proxy, key):
    proxy.faults = [respond(429, "too-many-requests", retry_after=3600)]
    with fails("Unavailable"):
        connect(proxy, timeout=1).get(key)


@pytest.mark.parametrize(
    ("language", "start", "wait"),
    [(language, "watch", "next") for language in COMPLETE] + [(language, "live", "changed") for language in DRIVERS],
)
def test_a_stream_does_not_reconnect_before_retry_after(client, cluster, proxy, key, start, wait):
    times = []

    def refuse(exchange):
        times.append(time.monotonic())
        respond(429, "too-many-requests", retry_after=2)(exchange)

    client.call(start, key)
    proxy.down()
    cluster.put(f"{key}/a", 1)
    proxy.faults = [refuse]
    proxy.up()
    client.call(wait)
    assert time.monotonic() - times[0] >= 2


@complete_only
def test_without_a_node_the_error_names_the_address(connect, proxy, key):
    proxy.down()
    client = connect(proxy, timeout=1)
    fails_at_timeout(f"Unavailable.*{proxy.port}", lambda: client.put(key, value=1))


@complete_only
def test_a_redirect_or_the_page_of_another_server_is_an_error(client, proxies, key):
    for fault in (respond(307, location=f"{proxies[1].url}/kv/a"), respond(404), respond(200)):
        proxies[0].faults = [fault] * 1000
        with fails("Other.*unexpected response"):
            client.get(key)
    assert proxies[1].requests == []
