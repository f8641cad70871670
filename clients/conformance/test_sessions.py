import threading

from cluster import DEADLINE, Cluster, eventually
from library import complete_only

pytestmark = complete_only


def test_a_node_without_the_write_does_not_answer_and_a_copy_does_not_go_back(connect, proxies, tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        first, second = proxies[0].node, proxies[1].node = cluster.nodes
        cluster.put("shop/a", "old")
        client = connect(*proxies, token=first.root)
        second.kill()
        client.live("shop")
        client.put("shop/a", value="new")
        eventually(client.values, {"a": "new"})
        first.kill()
        second.start()
        eventually(lambda: second.serves("PUT", "/kv/shop/b", "1"))
        eventually(client.values, {"a": "new", "b": 1})
        client.close()
        proxies[1].statuses.clear()
        client.send("get", "shop/a")
        eventually(lambda: 503 in proxies[1].statuses)
        first.start()
        assert client.receive()["value"] == "new"


def test_the_sessions_of_concurrent_requests_are_all_kept_and_merged(client, proxy, key):
    count = 8
    arrived = threading.Barrier(count, timeout=DEADLINE)

    def session_of_write(exchange):
        with exchange.upstream() as response:
            return response.getheader("kvs-session")

    def together(exchange):
        """Each response has the sessions of 30 writes, as if there were that many times more requests."""
        arrived.wait()
        more = [("kvs-session", ",".join(session_of_write(exchange) for _ in range(3))) for _ in range(10)]
        with exchange.upstream() as response:
            exchange.begin(response.status, response.getheaders() + more)
            exchange.wfile.write(response.read())

    proxy.faults = [together] * count
    outcomes = client.parallel(items=[{"op": "put", "key": f"{key}/{n}", "value": n} for n in range(count)])
    assert [outcome for outcome in outcomes if "error" in outcome] == []
    assert len(client.tree(key)) == count
    client.get(f"{key}/0")
    sessions = [",".join(headers.get_all("kvs-session")) for _, headers in proxy.requests[count:]]
    assert "," in sessions[0] and len(sessions[0]) <= 6000
    assert "," not in sessions[-1]


def test_a_session_ends_when_the_store_is_replaced(client, proxy, other_store, key):
    client.put(key, value="old")
    other_store.put(key, "new")
    proxy.node = other_store.nodes[0]
    assert client.value(key) == "new"


def test_a_single_node_of_another_store_is_not_used(connect, proxies, other_store, key):
    stranger, member = proxies
    stranger.down()
    stranger.node = other_store.nodes[0]
    client = connect(*proxies)
    client.put(key, value=1)
    member.down()
    stranger.up()
    client.send("get", key)
    eventually(lambda: stranger.statuses.count(400) >= 3)
    member.up()
    assert client.receive()["value"] == 1
