"""The files in released_caches were written by the libraries and nodes of earlier releases. Never change them.

To add a release, run `scripts/clients record-caches` on its commit.
"""

import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from library import COMPLETE, Library
from proxy import Proxy, respond

FOLDERS = sorted((Path(__file__).parent / "released_caches").iterdir())
COMMON = {
    "name": "Kauppa ä<🧦>",
    "port": 8080,
    "ratio": 1.5,
    "tags": ["a", "b"],
    "limits": {"large": 2**40, "none": None},
}
VALUES = COMMON | {"db/user": "ann", "db/password": {"type": "text/plain", "base64": "c2VzYW1l"}}
SETTINGS = COMMON | {"db": {"user": "ann", "password": "sesame"}}


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
def test_a_copy_starts_from_the_file_of_any_released_library(
    connect: Callable[..., Library], proxy: Proxy, tmp_path: Path, folder: Path
) -> None:
    # Unlike an outage, such a response ends the wait for the first load at once.
    proxy.faults = [respond(404)] * 1000
    client = connect(proxy, timeout=1)
    # Releases before 0.5 had only the complete libraries.
    for writer in sorted({*COMPLETE, *(file.stem for file in folder.iterdir())}):
        file = shutil.copy(folder / f"{writer}.json", tmp_path)
        client.live("shop", cache=file)
        assert client.values() == VALUES, writer
        client.close()
        client.bind("shop", cache=file)
        assert {name: client.setting(name) for name in SETTINGS} == SETTINGS, writer
        client.close()
