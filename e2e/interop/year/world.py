"""A folder in which programs run, and whose time passes on request."""

import http.client
import json
import mmap
import os
import pathlib
import shlex
import socket
import subprocess
import time
from collections.abc import Callable, Mapping
from typing import Any

import nodes

DAY = 86_400
DEADLINE_SECONDS = 120
DISK_MIB = 128


class Failure(Exception):
    """Something is not as it should be."""


def expect(holds: object, complaint: str) -> None:
    if not holds:
        raise Failure(complaint)


def eventually(check: Callable[..., object], *arguments: object) -> None:
    """Repeats a check until it passes."""
    deadline = time.monotonic() + DEADLINE_SECONDS
    while True:
        try:
            check(*arguments)
            return
        except (Failure, OSError, http.client.HTTPException):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.3)


class World:
    def __init__(self, folder: pathlib.Path) -> None:
        self.folder, self.day = folder, 0
        source = pathlib.Path(__file__).with_name("clock.c")
        subprocess.run(["cc", "-O2", "-fPIC", "-shared", "-o", folder / "clock.so", source], check=True)
        (folder / "passed").write_bytes(bytes(8))
        with (folder / "passed").open("r+b") as file:
            self.passed = memoryview(mmap.mmap(file.fileno(), 8)).cast("q")
        # A copy, since a build may replace the program during the run.
        subprocess.run(["cp", nodes.debug_program(), folder / "kvs"], check=True)
        self.variables = {
            "PATH": f"{folder}:{os.environ['PATH']}",
            "HOME": str(folder),
            "LD_PRELOAD": str(folder / "clock.so"),
            "PASSED_SECONDS_FILE": str(folder / "passed"),
        }

    def next_day(self) -> None:
        self.day += 1
        self.passed[0] = self.day * DAY

    def now(self) -> float:
        return time.time() + self.day * DAY

    def read(self, name: str) -> str:
        return (self.folder / name).read_text()

    def write(self, name: str, text: str) -> None:
        """Replaces a file as a whole, since a program may read it at any time."""
        draft = self.folder / "draft"
        draft.write_text(text)
        (self.folder / name).parent.mkdir(exist_ok=True)
        draft.replace(self.folder / name)

    def run(self, command: str) -> str:
        done = subprocess.run(shlex.split(command), cwd=self.folder, env=self.variables, capture_output=True, text=True)
        expect(done.returncode == 0, f"`{command}` exited with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout


class Program:
    """A process that keeps running, with its output in NAME.log."""

    def __init__(self, world: World, name: str, command: str) -> None:
        self.world, self.name, self.command = world, name, command
        self.start()

    def start(self) -> None:
        folder, variables = self.world.folder, self.world.variables
        with (folder / f"{self.name}.log").open("a") as log:
            self.process = subprocess.Popen(shlex.split(self.command), cwd=folder, env=variables, stdout=log, stderr=log)
        nodes.PROCESSES.append(self.process)

    def stop(self) -> None:
        self.process.terminate()
        expect(self.process.wait(DEADLINE_SECONDS) == 0, f"{self.name} did not stop cleanly")

    def usage(self) -> dict[str, float]:
        expect(self.process.poll() is None, f"{self.name} has ended")
        process = pathlib.Path(f"/proc/{self.process.pid}")
        status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
        return {
            "MiB of memory": sum(int(status[kind].split()[0]) for kind in ("RssAnon", "VmSwap")) / 1024,
            "open files": len(os.listdir(process / "fd")),
            "threads": int(status["Threads"]),
        }


class Node(Program):
    """A node with a small disk of its own, which the administrator reaches through its socket."""

    def __init__(self, world: World, name: str, settings: Mapping[str, object]) -> None:
        self.data = world.folder / name
        world.run(f"mount --mkdir --types tmpfs --options size={DISK_MIB}m,mode=700 tmpfs {name}")
        world.write(f"{name}.yaml", json.dumps({"node_id": name, "data_dir": name, "disk_reserve": "16MiB", **settings}))
        super().__init__(world, name, f"kvs run {name}.yaml")

    def kvs(self, arguments: str) -> str:
        return self.world.run(f"kvs {arguments} --server unix:{self.name}/admin.sock")

    def ask(self, path: str, body: object = None) -> Any:
        """Sends a GET request, or a POST request with a body."""
        connection = http.client.HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as stream:
            stream.settimeout(DEADLINE_SECONDS)
            stream.connect(str(self.data / "admin.sock"))
            connection.sock = stream
            content = json.dumps(body) if body else None
            connection.request("POST" if body else "GET", path, content, {"content-type": "application/json"})
            response = connection.getresponse()
            text = response.read().decode()
        expect(response.status < 300, f"{self.name} answers {path} with {text}")
        return json.loads(text)

    def batch(self, items: list[dict[str, object]]) -> list[int]:
        """Returns the status of each item."""
        return [item["status"] for item in self.ask("/kv/_batch", {"items": items})["items"]]

    def problems(self) -> list[dict[str, str]]:
        return self.ask("/health")["problems"]

    def usage(self) -> dict[str, float]:
        return super().usage() | {"MiB on disk": nodes.size(self.data) / 2**20}
