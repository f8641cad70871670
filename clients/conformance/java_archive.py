"""Archives the classes that the driver for Java loads in a typical test, and adds that archive to its options.

The suite starts a driver for each test, and loading classes would take most of its time.
"""

import os
import tempfile
from pathlib import Path

from cluster import DEADLINE, Cluster, eventually
from library import DRIVERS, Library

options = Path(os.environ["KVS_JAVA_DRIVER"])
archive = options.with_name("classes.jsa")
DRIVERS["java"].insert(1, f"-XX:ArchiveClassesAtExit={archive}")

with tempfile.TemporaryDirectory() as folder, Cluster(Path(folder), 1) as cluster:
    cluster.put_together("shop", name="shop", port=80)
    library = Library("java", server=cluster.nodes[0].url, token=cluster.token)
    try:
        library.connect(timeout=60)
        for port, kind in enumerate(["bind", "live"], 1):
            library.call(kind, "shop", cache=f"{folder}/cache", defaults={"debug": True})
            cluster.put("shop/port", port)
            eventually(lambda port=port: len(library.calls()) >= port)
            library.close()
        library.process.stdin.close()
        assert library.process.wait(DEADLINE) == 0
    finally:
        library.kill()

options.write_text(f'"-XX:SharedArchiveFile={archive}"\n{options.read_text()}')
