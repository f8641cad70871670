"""Lets each library write its cache file for test_released_caches.py, into the new folder that the argument names."""

import json
import shutil
import sys
import tempfile
from base64 import b64decode
from pathlib import Path

from cluster import Cluster, eventually
from library import DRIVERS, Library
from test_released_caches import VALUES


def store(cluster: Cluster) -> None:
    for name, value in VALUES.items():
        match value:
            case {"type": content_type, "base64": data}:
                cluster.put_text(f"shop/{name}", b64decode(data), content_type)
            case _:
                cluster.put(f"shop/{name}", value)


def record(language: str, cluster: Cluster, file: Path) -> None:
    library = Library(language, server=cluster.nodes[0].url, token=cluster.token)
    try:
        library.connect(timeout=60)
        library.live("shop", cache=str(file))
        assert library.values() == VALUES, language
        eventually(lambda: file.exists() and bool(json.loads(file.read_text()).get("cursor")))
        library.close()
    finally:
        library.kill()


def main(target: Path) -> None:
    with tempfile.TemporaryDirectory() as folder, Cluster(Path(folder), 1) as cluster:
        store(cluster)
        files = [Path(folder, f"{language}.json") for language in DRIVERS]
        for file in files:
            record(file.stem, cluster, file)
        target.mkdir()
        for file in files:
            shutil.copyfile(file, target / file.name)


main(Path(sys.argv[1]))
