"""A client library, which is controlled through its driver."""

import json
import os
import queue
import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from cluster import DEADLINE, ENVIRONMENT, eventually

CLIENTS = Path(__file__).resolve().parents[1]
DRIVERS = {
    "go": [os.environ["KVS_GO_DRIVER"]],
    "java": ["java", f"@{os.environ['KVS_JAVA_DRIVER']}"],
    "python": [sys.executable, CLIENTS / "python/tests/driver.py"],
    "rust": [os.environ["KVS_RUST_DRIVER"]],
    "typescript": ["node", CLIENTS / "typescript/tests/driver.js"],
}
# These libraries have only `bind` and `live`. The complete ones also have requests such as `get`, and `watch`.
SUBSCRIBERS = ["java"]
COMPLETE = [language for language in DRIVERS if language not in SUBSCRIBERS]
complete_only = pytest.mark.parametrize("language", COMPLETE)
subscribers_only = pytest.mark.parametrize("language", SUBSCRIBERS)
# For a test whose nodes are too expensive to start for each library. It names the language in each call of `connect`.
all_together = pytest.mark.parametrize("language", ["all"])
# Each library divides its pauses by the number in this variable.
SPEEDUP = "KVS_CONFORMANCE_SPEEDUP"


class LibraryError(Exception):
    """Its text is `Class [code] message`."""


def fails(pattern):
    return pytest.raises(LibraryError, match=pattern)


def fails_at_timeout(pattern: str, attempt: Callable[[], object]) -> str:
    """On a busy machine, a short timeout may end before the cause is known, so this tries again. Returns all errors."""

    def mismatch() -> str:
        with pytest.raises(LibraryError) as failure:
            attempt()
        errors.append(str(failure.value))
        return "" if re.search(pattern, errors[-1]) else errors[-1]

    errors = list[str]()
    eventually(mismatch, "")
    return "\n".join(errors)


def check_search(new_client, avoids_node):
    """A library searches for a node in contact for one second. So an attempt that fails later than that is repeated."""

    def attempt():
        client, began = new_client(), time.monotonic()
        is_avoided = avoids_node(client)
        assert is_avoided or time.monotonic() - began > 0.9, "the client has used the node that is cut off"
        client.kill()
        return is_avoided

    eventually(attempt)


def kvs_variables(settings: dict[str, object]) -> dict[str, str]:
    """Turns a setting such as `token_file` into the variable KVS_TOKEN_FILE."""
    return {f"KVS_{name.upper()}": str(text) for name, text in ({"secret_dir": os.devnull} | settings).items()}


class Library:
    """Each command is a method, as in `library.put("a", value=1)`."""

    def __init__(self, language, environment=(), wrapper=(), log=None, **variables):
        variables = dict(environment) | kvs_variables(variables)
        self.language, self.unanswered = language, 0
        self.is_complete = language in COMPLETE
        # The HTTP method of `reach`.
        self.method = "PUT" if self.is_complete else "GET"
        command, pipe, self.lines = [*wrapper, *DRIVERS[language]], subprocess.PIPE, queue.Queue()
        self.process = subprocess.Popen(command, env=ENVIRONMENT | variables, stdin=pipe, stdout=pipe, stderr=log)
        threading.Thread(target=self.read, daemon=True).start()

    def __getattr__(self, op):
        return partial(self.call, op)

    def call(self, op, key="", **arguments):
        self.send(op, key, **arguments)
        return self.receive()

    def send(self, op, key="", **arguments):
        self.unanswered += 1
        self.process.stdin.write(json.dumps({"op": op, "key": key} | arguments).encode() + b"\n")
        self.process.stdin.flush()

    def receive(self, **parsers):
        outcome = json.loads(self.lines.get(timeout=DEADLINE), **parsers)
        self.unanswered -= 1
        if "error" in outcome:
            raise LibraryError(outcome["error"])
        return outcome["ok"]

    def reach(self, key, op="put"):
        """Makes one request to a node. A library without `op` starts a live copy instead, and closes it again."""
        if not self.is_complete:
            return self.load(key)
        return self.put(key, value=1) if op == "put" else self.call(op, key)

    def check_distrust(self, key, op="put"):
        """Checks that the node's certificate is refused. That fails a request at once, while a copy keeps trying."""
        if self.is_complete:
            with fails("(?i)^Other.*certificate"):
                self.reach(key, op)
            return
        self.live(key, defaults={})
        eventually(lambda: "certificate" in self.copy()["error"].lower())
        assert self.copy()["age"] == 1e9
        self.close()

    def value(self, key):
        return self.get(key)["value"]

    def values(self):
        return self.copy()["values"]

    def setting(self, name):
        return self.bound()["value"][name]

    def event(self):
        change = self.next()
        return change["op"], change["key"].rpartition("/")[2], change["value"]

    def read(self):
        for line in self.process.stdout:
            self.lines.put(line)
        self.lines.put("the driver has ended")

    def kill(self):
        self.process.kill()
        self.process.wait()
