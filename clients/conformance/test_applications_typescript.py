"""An Express application in CommonJS, with its Jest suite."""

import json
import shutil
import subprocess
import urllib.request
from pathlib import Path

import pytest

from cluster import DEADLINE, ENVIRONMENT, HOST, PORTS, Cluster, eventually
from library import CLIENTS


@pytest.fixture
def application(tmp_path: Path) -> Path:
    """A copy of the application that has the library installed, and finds its other packages in the folder above."""
    library, folder = CLIENTS / "typescript", tmp_path / "express"
    shutil.copytree(CLIENTS / "conformance/applications/express", folder)
    shutil.copytree(library / "dist", folder / "node_modules/kalzu-kvs/dist")
    shutil.copy(library / "package.json", folder / "node_modules/kalzu-kvs")
    (tmp_path / "node_modules").symlink_to(library / "node_modules")
    return folder


def get(url: str) -> object:
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=DEADLINE) as response:
            return json.load(response)
    except OSError as error:
        return error


def test_jest_tests_express_without_a_node(application):
    command = ["../node_modules/.bin/jest", "--cacheDirectory=../cache"]
    subprocess.run(command, cwd=application, env=ENVIRONMENT, check=True, timeout=DEADLINE)


def test_express_follows_a_change_and_a_restart_of_its_node(application, tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        [node], port = cluster.nodes, next(PORTS)
        url = f"http://{HOST}:{port}"
        cluster.put("shop/greeting", "Welcome")
        variables = {"KVS_SERVER": node.url, "KVS_TOKEN": cluster.token, "HOST": HOST, "PORT": str(port)}
        server = subprocess.Popen(["node", "server.js"], cwd=application, env=ENVIRONMENT | variables)
        try:
            eventually(lambda: get(url), {"greeting": "Welcome", "price": 100})
            cluster.put("shop/discount", 0.25)
            eventually(lambda: get(url), {"greeting": "Welcome", "price": 75})

            node.kill()
            eventually(lambda: get(f"{url}/status"), {"isCurrent": False})
            assert get(url) == {"greeting": "Welcome", "price": 75}
            node.start()
            cluster.put("shop/greeting", "Welcome back")
            eventually(lambda: get(url), {"greeting": "Welcome back", "price": 75})
            assert get(f"{url}/status") == {"isCurrent": True}

            # The process ends by itself only if the library has left nothing running.
            server.terminate()
            assert server.wait(DEADLINE) == 0
        finally:
            server.kill()
            server.wait()
