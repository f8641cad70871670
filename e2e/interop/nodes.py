"""Nodes on this machine, for scripts that test or measure them."""

import contextlib
import functools
import itertools
import json
import os
import pathlib
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Sequence

ROOT = pathlib.Path(__file__).resolve().parents[2]

# Each process has a loopback address of its own, and ports that the kernel gives to no connection. So no other program
# can take the port of a server before that starts, or while it is down.
PID = os.getpid()
HOST = f"127.{64 + (PID >> 16)}.{PID >> 8 & 255}.{PID & 255}"
PORTS = itertools.count(23000)

# All started processes.
PROCESSES: list[subprocess.Popen[bytes]] = []
# Without proxies, which cannot reach a node on this machine.
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Node:
    """A node with its own ports and data, which runs after `start`. Nodes in the same folder have the same cluster file."""

    def __init__(self, program: str | pathlib.Path, folder: pathlib.Path, name: str, **settings: object) -> None:
        self.program, self.folder, self.name = program, folder, name
        self.data, self.log = folder / name, folder / f"{name}.log"
        self.port, peer_port = next(PORTS), next(PORTS)
        self.url, self.peer = f"http://{HOST}:{self.port}", f"peer://{HOST}:{peer_port}"
        self.settings = {
            "node_id": name, "bind_address": HOST, "port": self.port, "peer_port": peer_port, "data_dir": name,
            "cluster_file": "cluster.kvs", **settings}
        self.environment = {name: text for name, text in os.environ.items() if not name.startswith("KVS")} | {"HOME": str(folder)}
        folder.mkdir(exist_ok=True)
        if not (folder / "cluster.kvs").exists():
            subprocess.run([program, "cluster", "new", "--out", folder / "cluster.kvs"], check=True, stdout=subprocess.DEVNULL)

    def start(self) -> None:
        config = self.folder / f"{self.name}.yaml"
        config.write_text(json.dumps(self.settings))
        with self.log.open("a") as log:
            self.process = subprocess.Popen([self.program, "run", config], cwd=self.folder, env=self.environment, stdout=log, stderr=log)
        PROCESSES.append(self.process)

    def command(self, *arguments: str) -> str:
        """Runs a command of `kvs` as the owner of the node, and returns what it prints."""
        environment = self.environment | {"KVS_SERVER": f"unix:{self.data / 'admin.sock'}"}
        return subprocess.check_output([self.program, *arguments], env=environment, text=True).strip()

    def stop(self):
        self.process.terminate()
        self.process.wait(60)

    def ask(self, path, body=None, method=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"content-type": "application/json"}, method=method)
        with OPENER.open(request, timeout=30) as answer:
            return answer.read()

    def is_ready(self):
        try:
            return bool(self.ask("/readyz")) or True
        except (urllib.error.URLError, ConnectionError):
            return False

    def status(self):
        return json.loads(self.ask("/cluster"))

    def wait(self, what, holds, within=60):
        """Waits until `holds` returns true; returns the seconds that took."""
        began = time.monotonic()
        while not holds():
            if time.monotonic() - began > within:
                sys.exit(f"{self.name}: {what} not within {within} s\n{self.log.read_text()[-3000:]}")
            time.sleep(0.1)
        return time.monotonic() - began


def start_cluster(members: Sequence[Node]) -> None:
    """Starts the nodes at once, each with all others as its seeds, and waits until they are ready."""
    for node in members:
        node.settings["seed_nodes"] = [other.peer for other in members if other is not node]
        node.start()
    for node in members:
        node.wait("ready", node.is_ready)


def size(folder):
    """Bytes on disk below a folder, whose files may change meanwhile."""
    total = 0
    for path, _, files in os.walk(folder):
        for file in files:
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(os.path.join(path, file)).st_blocks * 512
    return total


def build():
    """Path of the program in KVS_BIN, or of a release build."""
    if program := os.environ.get("KVS_BIN"):
        return os.path.abspath(program)
    subprocess.run([ROOT / "scripts/cargo", "build", "--locked", "--release", "-p", "kvs-node", "--bin", "kvs"], check=True)
    cache = os.environ.get("KVS_CACHE", os.path.expanduser("~/.cache/kvs"))
    return os.path.join(os.environ.get("CARGO_TARGET_DIR", f"{cache}/target"), "release/kvs")


@functools.cache
def debug_program() -> pathlib.Path:
    """Path of the program in KVS_BIN, or of a debug build."""
    return pathlib.Path(subprocess.check_output([ROOT / "scripts/debug-program"], text=True).strip())


def tool(call: str) -> pathlib.Path:
    """Installs a tool with a function of scripts/lib.bash, and returns the path that it prints."""
    return pathlib.Path(subprocess.check_output(["bash", "-euc", f"source scripts/lib.bash; {call}"], cwd=ROOT, text=True).strip())


def kill_all():
    for process in PROCESSES:
        process.kill()
        process.wait()
