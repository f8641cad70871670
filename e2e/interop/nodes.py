"""Nodes on this machine, for scripts that measure them."""

import contextlib
import functools
import json
import os
import pathlib
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]

# All started processes.
PROCESSES: list[subprocess.Popen[bytes]] = []
# Without proxies, which cannot reach a node on this machine.
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Node:
    """A process with its own folder, in the cluster of the cluster file in `folder`."""

    def __init__(self, program, folder, name, ports, seeds, settings):
        self.program, self.folder, self.name, self.url = program, folder, name, f"http://127.0.0.1:{ports[0]}"
        self.ports, self.data = ports, folder / name
        self.log = folder / f"{name}.log"
        (folder / f"{name}.yaml").write_text(
            f"node_id: {name}\nport: {ports[0]}\npeer_port: {ports[1]}\ndata_dir: {name}\n"
            f"cluster_file: {folder.name}.kvs\nseed_nodes: {json.dumps(seeds)}\n{settings}"
        )
        self.start()

    def start(self):
        env = {name: text for name, text in os.environ.items() if not name.startswith("KVS")}
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [self.program, "run", f"{self.name}.yaml"],
                cwd=self.folder, env=env | {"HOME": str(self.folder)}, stdout=log, stderr=log,
            )
        PROCESSES.append(self.process)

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


def new_cluster(program, folder):
    """Creates a folder with a cluster file."""
    folder.mkdir()
    command = [program, "cluster", "new", "--out", folder / f"{folder.name}.kvs"]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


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
