"""When a live copy shows changes, and how its callbacks run."""

import json
import threading

from cluster import DEADLINE, eventually


def test_the_changes_of_a_batch_are_one_change(client, cluster, key):
    client.live(key)
    for number in range(10):
        # A large value does not fit into one read from the network, nor into one chunk of the node.
        cluster.put_together(key, user=number, padding="x" * 100_000 * (number % 2), password=number)
        assert client.changed() == ["padding", "password", "user"]
    assert [(call["values"]["user"], call["values"]["password"]) for call in client.calls()] == [
        (number, number) for number in range(10)
    ]


def test_half_of_a_batch_is_not_shown_when_the_connection_breaks(client, cluster, proxy, key):
    cluster.put_together(key, user=0, password=0)
    client.live(key)
    has_broken = threading.Event()

    def break_off(event):
        if b"/password" in event:
            has_broken.set()
            raise ConnectionError
        return event

    proxy.rewrite = break_off
    cluster.put_together(key, user=1, password=1)
    assert has_broken.wait(DEADLINE)
    eventually(lambda: client.copy()["failing"])
    assert client.values() == {"user": 0, "password": 0}
    proxy.rewrite = lambda event: event
    assert (client.changed(), client.values()) == (["password", "user"], {"user": 1, "password": 1})


def test_a_copy_that_lags_behind_its_node_says_so(client, cluster, proxy, key):
    client.live(key)
    proxy.rewrite = lambda event: event.replace(b'"whole":true', b'"whole":false')
    cluster.put(f"{key}/a", 1)
    eventually(lambda: (client.values(), client.copy()["failing"]), ({"a": 1}, True))
    proxy.rewrite = lambda event: event
    cluster.put(f"{key}/a", 2)
    eventually(lambda: (client.values(), client.copy()["failing"]), ({"a": 2}, False))


def test_a_copy_that_starts_without_a_proof_of_whole_batches_says_so_at_once(client, cluster, proxy, key):
    def withhold_proof(event):
        if b"event: caught-up" in event:
            return event.replace(b"data: {", b'data: {"whole":false,')
        return b"" if b"event: settled" in event else event

    cluster.put(f"{key}/a", 1)
    proxy.rewrite = withhold_proof
    client.live(key)
    assert (client.values(), client.copy()["failing"]) == ({"a": 1}, True)


def test_a_slow_callback_delays_neither_the_copy_nor_its_cache(client, cluster, key, tmp_path):
    file = tmp_path / "cache"
    client.live(key, cache=str(file))
    client.hold()
    cluster.put(f"{key}/a", 1)
    eventually(lambda: len(client.calls()), 1)
    for name in "bc":
        cluster.put(f"{key}/{name}", 1)
        eventually(lambda name=name: name in client.values())
    eventually(lambda: file.exists() and len(json.loads(file.read_text())["items"]), 3)
    assert len(client.calls()) == 1
    client.release()
    eventually(lambda: [call["names"] for call in client.calls()], [["a"], ["b", "c"]])
