"""The driver of the conformance suite, whose README describes the commands."""

import os
import queue
import sys
import threading
from base64 import b64decode, b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, field

import kvs
from kvs import _json


@dataclass(frozen=True)
class Database:
    user: str = ""
    password: str = ""


@dataclass(frozen=True)
class Settings:
    name: str
    port: int
    ratio: float = 0
    debug: bool = False
    tags: list[str] = field(default_factory=list)
    db: Database = Database()
    routes: dict[str, list[str]] = field(default_factory=dict)
    limits: dict[str, int | None] = field(default_factory=dict)

    def __post_init__(self):
        if not self.name:
            raise ValueError("name must not be empty")
        if not 1 <= self.port <= 65535:
            raise ValueError(f"port {self.port} is not between 1 and 65535")


def show(result):
    value = getattr(result, "value", None)
    return {"uuid": getattr(result, "uuid", None), "value": plain(value)}


def plain(value):
    if isinstance(value, kvs.Blob):
        return {"type": value.content_type, "base64": b64encode(value.data).decode()}
    if isinstance(value, bytes):
        return {"base64": b64encode(value).decode()}
    return value


def values_of(live):
    return {name: plain(value) for name, value in live.items()}


def failure(error):
    kind = type(error).__name__.removesuffix("Error").replace("Kvs", "Other")
    return {"error": f"{kind} [{error.code}] {error}"}


def parse(command):
    if "type" in command:
        command["value"] = kvs.Blob(b64decode(command.pop("base64")), command.pop("type"))
    return command.pop("op"), command


def operations_of(items):
    return [getattr(kvs, op.title())(**arguments) for op, arguments in map(parse, items)]


class Driver:
    def __init__(self):
        self.changed, self.calls, self.released = queue.Queue(), [], threading.Event()
        self.released.set()
        self.throws = False
        self.opened = ExitStack()

    def keep[T](self, resource: T) -> T:
        return self.opened.enter_context(closing(resource))

    def reset(self, variables: dict[str, str]) -> None:
        self.released.set()
        self.opened.close()
        for name in [name for name in os.environ if name.startswith("KVS_")]:
            del os.environ[name]
        os.environ.update(variables)
        vars(self).clear()
        self.__init__()

    def on_names(self, live, names):
        self.calls.append({"names": names, "values": values_of(live)})
        self.changed.put(names)
        self.end_call()

    def on_value(self, value):
        self.calls.append({"value": value})
        self.end_call()

    def end_call(self):
        self.released.wait()
        if self.throws:
            raise RuntimeError("the callback was told to throw")

    def present(self):
        return self.last.snapshot() if isinstance(self.last, kvs.Live) else self.last.value

    def outcome(self, command):
        op, arguments = parse(command)
        try:
            return {"ok": self.run(op, **arguments)}
        except kvs.KvsError as error:
            return failure(error)

    def run(self, op, key="", value=None, items=(), **options):
        match op:
            case "reset":
                self.reset(**options)
            case "connect":
                self.client = self.source = self.keep(kvs.Client(**options))
            case "get" | "revision":
                return show(self.client.get(key, **options))
            case "decode":
                return plain(self.client.get(key).decode())
            case "put":
                return show(self.client.put(key, value, **options))
            case "patch":
                return show(self.client.patch(key, value, **options))
            case "delete":
                self.client.delete(key, **options)
            case "list":
                return [[child.name, child.has_value, child.has_children] for child in self.client.list(key)]
            case "tree":
                return [[entry.key, show(entry)] for entry in self.client.tree(key)]
            case "history":
                return [[version.uuid, version.op, version.current] for version in self.client.history(key)]
            case "batch":
                results = self.client.batch(operations_of(items), **options)
                return [failure(r) if isinstance(r, kvs.KvsError) else {"ok": show(r)} for r in results]
            case "atomic":
                return [show(version) for version in self.client.atomic_batch(operations_of(items), **options)]
            case "parallel":
                with ThreadPoolExecutor(len(items)) as threads:
                    return list(threads.map(self.outcome, items))
            case "watch":
                self.changes = self.keep(self.client.watch(key, **options))
            case "next":
                change = next(self.changes)
                return {"op": change.op, "key": change.key, "cursor": change.cursor, **show(change.entry)}
            case _:
                return self.run_copy(op, key, **options)
        return None

    def run_copy(self, op, key, cache=None, defaults=None, untyped=False, values=None, outdated=False, on=False):
        options = {"cache_file": cache, "defaults": defaults}
        match op:
            case "live":
                self.live = self.last = self.keep(self.source.live(key, on_change=self.on_names, **options))
                self.first = self.present()
            case "bind":
                kind = None if untyped else Settings
                self.bound = self.last = self.keep(self.source.bind(key, kind, on_change=self.on_value, **options))
                self.first = self.present()
            case "changed":
                return self.changed.get()
            case "calls":
                return self.calls.copy()
            case "copy":
                content, age, error = values_of(self.live), min(self.live.age, 1e9), self.live.error
                return {"values": content, "age": age, "failing": bool(error), "error": str(error or "")}
            case "bound":
                error, value = self.bound.error, self.bound.value
                state = {"value": value, "age": min(self.bound.age, 1e9), "shared": value is self.bound.value}
                return state | (failure(error) if error else {"error": ""})
            case "hold":
                self.released.clear()
            case "release":
                self.released.set()
            case "throw":
                self.throws = on
            case "refuse":
                self.last.refuse(self.first if outdated else self.present())
            case "close":
                self.last.close()
            case "fake":
                self.source = kvs.FakeStore(values)
            case "update":
                self.source.delete(key) if values is None else self.source.update(values)
            case _:
                sys.exit(f"unknown command {op}")
        return None


driver = Driver()
for line in sys.stdin:
    print(_json.dumps(driver.outcome(_json.loads(line))), flush=True)
