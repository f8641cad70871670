"""The error and the log of a subscriber show which values it uses, and why."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from cluster import Cluster, eventually
from library import Library
from proxy import Proxy

Connect = Callable[..., Library]
Count = Callable[[str], int]

REQUIRED = {"name": "shop", "port": 80}
PRIVATE = '{"mode": "cdwr--------"}'
CAUSES = "it was deleted, or this user may no longer read it"


@pytest.fixture
def logged(log: Callable[[], str]) -> Count:
    """Counts a text in the log, without the quotation marks, which differ between languages."""
    return lambda text: re.sub(r"""["'\\]""", "", log()).count(text)


def is_refusing(client: Library) -> bool:
    return client.bound()["error"].startswith("InvalidConfig")


def test_an_outage_hides_no_refusal_and_the_end_of_each_is_logged(
    logged: Count, connect: Connect, cluster: Cluster, proxy: Proxy, key: str
) -> None:
    valid_again = f"the configuration at {key} is valid again, and the values from the store are in use"
    cluster.put_together(key, **REQUIRED)
    client = connect(proxy)
    client.bind(key)
    assert logged(key) == 0
    cluster.put(f"{key}/port", 0)
    eventually(lambda: logged("; the last valid value from the store stays in use"), 1)
    proxy.down()
    eventually(lambda: logged("is not current") > 0)
    assert is_refusing(client)

    proxy.headers = {"kvs-cut-off": "9"}
    proxy.up()
    cluster.put(f"{key}/port", 81)
    eventually(lambda: (client.setting("port"), is_refusing(client), logged(valid_again)), (81, False, 1))
    assert client.bound()["error"]
    cluster.put(f"{key}/port", 0)
    eventually(lambda: (is_refusing(client), logged("stays in use")), (True, 2))
    assert logged("is current again") == 0

    proxy.headers = {}
    proxy.disconnect()
    eventually(lambda: logged(f"the live copy of {key} is current again"), 1)
    assert is_refusing(client)
    cluster.put(f"{key}/port", 82)
    eventually(lambda: (client.bound()["error"], logged(valid_again)), ("", 2))


def test_a_refusal_at_the_start_names_the_fallback(
    logged: Count, connect: Connect, cluster: Cluster, proxy: Proxy, key: str, tmp_path: Path
) -> None:
    client, file = connect(proxy), str(tmp_path / "cache")
    cluster.put_together(key, **REQUIRED)
    client.bind(key, cache=file)
    client.close()
    cluster.put(f"{key}/port", 0)
    client.bind(key, cache=file, defaults=REQUIRED)
    eventually(lambda: logged("; the value from its cache file stays in use"), 1)
    client.close()
    client.bind(key, defaults=REQUIRED)
    eventually(lambda: logged("; its defaults stay in use"), 1)
    assert logged("from the store stays in use") == 0
    cluster.put(f"{key}/port", 81)
    eventually(lambda: logged("is valid again"), 1)
    cluster.put(f"{key}/port", 0)
    eventually(lambda: logged("; the last valid value from the store stays in use"), 1)


@pytest.mark.parametrize("case", ["on a key", "on an ancestor", "on an ancestor while disconnected"])
def test_a_narrowed_mode_reaches_a_running_subscriber_which_logs_it(
    logged: Count, connect: Connect, cluster: Cluster, proxy: Proxy, key: str, case: str
) -> None:
    client, prefix = connect(proxy), f"{key}/shop"
    cluster.put_together(prefix, **{"db/password": "stored", "db/user": "ann"})
    client.bind(prefix, defaults=REQUIRED | {"db": {"password": "default"}})
    assert client.setting("db")["password"] == "stored"
    if "disconnected" in case:
        proxy.down()
    cluster.write("PUT", f"/kv/{f'{prefix}/db/password' if case == 'on a key' else key}/_metadata", PRIVATE)
    if "disconnected" in case:
        proxy.up()
    eventually(lambda: client.setting("db"), {"user": "ann" if case == "on a key" else "", "password": "default"})
    more = "" if case == "on a key" else " with 1 more"
    eventually(lambda: logged(f"has disappeared from {prefix}{more}; {CAUSES}"), 1)
    assert (logged(f"the key {prefix}/db/"), logged("has disappeared")) == (1, 1)


def test_a_live_copy_logs_a_hidden_secret_without_its_name_and_no_delete(
    logged: Count, connect: Connect, cluster: Cluster, proxy: Proxy, key: str
) -> None:
    client = connect(proxy)
    cluster.put_together(key, **{"deleted": 1, "kept": 1, "secrets/tokens/swordfish": 1})
    client.live(key)
    cluster.delete(f"{key}/deleted")
    assert client.changed() == ["deleted"]
    cluster.write("PUT", f"/kv/{key}/secrets/_metadata", PRIVATE)
    eventually(lambda: logged(f"the key {key}/secrets/* has disappeared from {key}; {CAUSES}"), 1)
    assert (client.values(), logged("has disappeared"), logged("swordfish")) == ({"kept": 1}, 1, 0)


def test_a_binding_logs_a_delete_unless_the_key_had_a_ttl(
    logged: Count, connect: Connect, cluster: Cluster, proxy: Proxy, key: str
) -> None:
    cluster.put_together(key, **REQUIRED, debug=True)
    cluster.write("PUT", f"/kv/{key}/ratio", "0.5", "&ttl=1h")
    client = connect(proxy)
    client.bind(key)
    for name in "ratio", "debug":
        cluster.delete(f"{key}/{name}")
        eventually(lambda name=name: bool(client.setting(name)), False)
    eventually(lambda: logged(f"the key {key}/debug has disappeared from {key}; {CAUSES}"), 1)
    assert logged("has disappeared") == 1
