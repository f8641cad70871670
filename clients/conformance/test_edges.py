"""Applications at an edge of an edge."""

from contextlib import ExitStack

import pytest

from cluster import Cluster, eventually, kvs
from library import DRIVERS, Library


@pytest.fixture
def chain(tmp_path):
    """A hub, its edge, and the edge of that. Only the hub's prefix `config` reaches the last one through both."""
    with ExitStack() as stack:
        stores, settings = [], {}
        for name, pulled in [("hub", ["config"]), ("region", ["config", "regional"]), ("shop", [])]:
            (folder := tmp_path / name).mkdir()
            stores.append(stack.enter_context(Cluster(folder, 1, **settings)))
            if pulled:
                node, file = stores[-1].nodes[0], folder / "invitation"
                stores[-1].put(pulled[-1], {"name": name, "port": 80})
                options = ["--hub", node.url, "--server", node.url, "--token", node.root]
                file.write_text(kvs(folder, "edge", "invite", "below", *options, *(f"--pull={at}" for at in pulled)))
                settings = {"edge_file": str(file)}
        eventually(lambda: all(stores[-1].nodes[0].serves("GET", f"/kv/{key}") for key in ("config", "regional")))
        yield stores


def test_a_binding_two_edges_below_a_stopped_hub_is_stale_until_that_returns(chain):
    hub, _, shop = chain
    with ExitStack() as stack:

        def bind_in_each_language(key):
            libraries = [Library(language, server=shop.nodes[0].url, token=shop.token) for language in DRIVERS]
            for library in libraries:
                stack.callback(library.kill)
                library.connect(timeout=60)
                library.bind(key)
            return libraries

        running, regional = bind_in_each_language("config"), bind_in_each_language("regional")
        eventually(lambda: states(running), {"current"})
        hub.nodes[0].kill()
        eventually(lambda: states(running), {"stale"})
        started_later = bind_in_each_language("config")
        assert all(library.bound()["error"] for library in started_later)
        eventually(lambda: states(regional), {"current"})
        hub.nodes[0].start()
        eventually(lambda: states(running + started_later), {"current"})


def states(libraries):
    def state(bound):
        if bound["error"]:
            return "stale" if bound["age"] > 5 else "failing"
        return "current" if bound["age"] < 5 else "old"

    return {state(library.bound()) for library in libraries}
