import json
import re

import pytest

from cluster import eventually
from library import complete_only, fails

CUT_OFF = b'event: cut-off\ndata: {"seconds":9}\n\n'

pytestmark = complete_only


def test_a_watch_has_the_changes_after_its_call(client, cluster, key):
    cluster.put(f"{key}/before", 0)
    client.watch(key)
    for text in ["[\n1]", "[\r\n2]", "null", json.dumps("ä\u2028" * 50_000, ensure_ascii=False)]:
        cluster.write("PUT", f"/kv/{key}/a", text)
        assert client.event() == ("put", "a", json.loads(text))
    cluster.delete(f"{key}/a")
    assert client.event() == ("delete", "a", None)
    client.put(f"{key}/b", value=1, ttl=1)
    eventually(client.event, ("expire", "b", None))


def test_a_watch_begins_with_the_content_or_after_a_cursor(client, key):
    client.put(f"{key}/a", value=1)
    client.watch(key, after="start")
    assert client.event() == ("put", "a", 1)
    end = client.next()
    assert end["op"] == "caught-up"
    client.put(f"{key}/b", value=2)
    client.watch(key, after=end["cursor"])
    assert client.event() == ("put", "b", 2)


@pytest.mark.parametrize("fault", ["down", "frozen", "cut off"])
def test_a_watch_continues_on_another_node(connect, cluster, proxies, key, fault):
    first, second = proxies
    second.down()
    client = connect(*proxies)
    client.watch(key)
    cluster.put(f"{key}/a", 1)
    assert client.event() == ("put", "a", 1)
    {"down": first.down, "frozen": first.freeze, "cut off": lambda: setattr(first, "rewrite", lambda _: CUT_OFF)}[
        fault
    ]()
    cluster.put(f"{key}/b", 2)
    second.up()
    assert client.event() == ("put", "b", 2)


def test_an_event_that_breaks_off_is_not_lost(client, cluster, proxy, key):
    def break_off(event):
        if b"event: put" not in event:
            return event
        proxy.rewrite = hang_up
        return event[:-20]

    def hang_up(_):
        proxy.rewrite = lambda event: event
        raise ConnectionError

    proxy.rewrite = break_off
    client.watch(key)
    cluster.put(f"{key}/a", 1)
    cluster.put(f"{key}/b", 2)
    assert client.event() == ("put", "a", 1)


def test_older_changes_and_unknown_events_are_skipped(client, cluster, proxy, key):
    earlier = [b"event: novelty\ndata: ?\n\n"]

    def repeat(event):
        earlier.append(re.sub(rb"(?m)^id: .*\n", b"", event))
        return event + b"".join(earlier)

    proxy.rewrite = repeat
    client.watch(key)
    for value in range(3):
        cluster.put(f"{key}/a", value)
        assert client.event() == ("put", "a", value)


def test_all_keys_follow_a_reset_even_if_they_are_older(client, cluster, proxy, other_store, key):
    other_store.put(f"{key}/a", "older")
    client.watch(key)
    cluster.put(f"{key}/a", 1)
    assert client.event() == ("put", "a", 1)
    proxy.down()
    proxy.node = other_store.nodes[0]
    proxy.up()
    assert [client.event() for _ in range(3)] == [("reset", "", None), ("put", "a", "older"), ("caught-up", "", None)]


def test_a_revoked_token_ends_a_watch_with_an_error(connect, cluster, proxy, key):
    token = cluster.new_token()
    client = connect(proxy, token=token["token"])
    client.watch(key)
    cluster.write("DELETE", f"/api/tokens/{token['id']}")
    with fails(r"Unauthenticated \[token-revoked]"):
        client.next()
