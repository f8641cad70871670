"""A cache file that several processes write. The tests play the other process."""

import json
import time
from pathlib import Path

import pytest

from cluster import Cluster, eventually
from library import Library
from proxy import Proxy


def saved(file: Path) -> dict[str, object]:
    return {item["key"].rpartition("/")[2]: item["data"] for item in json.loads(file.read_text())["items"]}


def replace(file: Path, content: dict[str, object]) -> None:
    """A process that lags does not know it, and so gives its content the present time."""
    temporary = file.with_name("other")
    temporary.write_text(json.dumps(content | {"current_at": int(time.time() * 1000)}))
    temporary.replace(file)


@pytest.mark.parametrize("kind", ["live", "bind"])
def test_older_content_is_repaired(client: Library, cluster: Cluster, key: str, tmp_path: Path, kind: str) -> None:
    file = tmp_path / "cache"
    cluster.put_together(key, name="shop", port=80, debug=True)
    client.call(kind, key, cache=str(file))
    for change, expected in [
        (lambda: cluster.put(f"{key}/port", 81), {"name": "shop", "port": 81, "debug": True}),
        (lambda: cluster.delete(f"{key}/debug"), {"name": "shop", "port": 81}),
    ]:
        older = json.loads(file.read_text())
        change()
        eventually(lambda: saved(file), expected)
        replace(file, older)
        eventually(lambda: saved(file), expected)


@pytest.mark.parametrize("case", ["the same content", "a newer value", "an invalid binding"])
def test_a_file_that_is_not_behind_stays(
    client: Library, cluster: Cluster, proxy: Proxy, key: str, tmp_path: Path, case: str
) -> None:
    file, events = tmp_path / "cache", list[bytes]()
    proxy.rewrite = lambda event: events.append(event) or event

    def await_heartbeats(count: int) -> None:
        events.clear()
        eventually(lambda: len(events) >= count)

    cluster.put_together(key, name="shop", port=80)
    client.bind(key, cache=str(file))
    content = json.loads(file.read_text()) | {"writer": "other"}
    if case == "a newer value":
        content["items"][0]["timestamp"] += 1
    elif case == "an invalid binding":
        cluster.delete(f"{key}/port")
        content["items"] = [item for item in content["items"] if item["key"] != f"{key}/port"]
        eventually(lambda: bool(client.bound()["error"]))
    # The start may save twice.
    await_heartbeats(2)
    replace(file, content)
    await_heartbeats(4)
    assert "writer" in json.loads(file.read_text())
