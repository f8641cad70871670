"""Rules of the saved position that need events which real nodes send only in rare situations."""

import json
from pathlib import Path

import pytest

import kvs
from cluster import Cluster, eventually
from proxy import Proxy


def test_changes_that_are_older_than_the_file_are_skipped(
    cluster: Cluster, proxy: Proxy, key: str, tmp_path: Path
) -> None:
    file = tmp_path / "cache"
    cluster.put_together(key, a=1, b=1)
    with kvs.Client(proxy.url, token=cluster.token) as client:
        client.bind(key, cache_file=file).close()
        saved = json.loads(file.read_text())
        for item in saved["items"]:
            item["timestamp"] += 3_600_000
        file.write_text(json.dumps(saved))
        cluster.delete(f"{key}/a")
        cluster.put_together(key, b=0, c=2)
        proxy.rewrite = lambda event: event.replace(b"{", b'{"behind":true,') if b"caught-up" in event else event
        config = client.bind(key, cache_file=file)
        eventually(lambda: (config.value, config.error), ({"a": 1, "b": 1, "c": 2}, None))


@pytest.mark.parametrize(("causes", "value"), [(["purged"], {}), (["lost", "purged"], {"a": 1}), ([""], {"a": 1})])
def test_only_a_single_reset_for_purged_deletes_empties_a_binding(
    cluster: Cluster, proxy: Proxy, key: str, tmp_path: Path, causes: list[str], value: object
) -> None:
    resets = "".join(f"event: reset\ndata: {json.dumps({'cause': cause})}\n\n" for cause in causes).encode()
    cluster.put(f"{key}/a", 1)
    with kvs.Client(proxy.url, token=cluster.token) as client:
        client.bind(key, cache_file=tmp_path / "cache").close()
        cluster.delete(f"{key}/a")
        proxy.rewrite = lambda event: resets + event if b"caught-up" in event else event
        config = client.bind(key, cache_file=tmp_path / "cache")
        eventually(lambda: (config.value, isinstance(config.error, kvs.InvalidConfigError)), (value, bool(value)))
