"""The driver of the conformance suite, whose README describes the commands."""

import queue
import sys
from base64 import b64decode, b64encode
from concurrent.futures import ThreadPoolExecutor

import kvs
from kvs import _json


def show(result):
    value = getattr(result, "value", None)
    return {"uuid": getattr(result, "uuid", None), "value": plain(value)}


def plain(value):
    if isinstance(value, kvs.Blob):
        return {"type": value.content_type, "base64": b64encode(value.data).decode()}
    return value


def failure(error):
    kind = type(error).__name__.removesuffix("Error").replace("Kvs", "Other")
    return {"error": f"{kind} [{error.code}] {error}"}


def parse(command):
    if "type" in command:
        command["value"] = kvs.Blob(b64decode(command.pop("base64")), command.pop("type"))
    return command.pop("op"), command


class Driver:
    def __init__(self):
        self.changed = queue.Queue()

    def outcome(self, command):
        op, arguments = parse(command)
        try:
            return {"ok": self.run(op, **arguments)}
        except kvs.KvsError as error:
            return failure(error)

    def run(self, op, key="", value=None, items=(), cache=None, **options):
        match op:
            case "connect":
                self.client = kvs.Client(**options)
            case "get" | "revision":
                return show(self.client.get(key, **options))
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
                operations = [getattr(kvs, op.title())(**arguments) for op, arguments in map(parse, items)]
                results = self.client.batch(operations, **options)
                return [failure(r) if isinstance(r, kvs.KvsError) else {"ok": show(r)} for r in results]
            case "parallel":
                with ThreadPoolExecutor(len(items)) as threads:
                    return list(threads.map(self.outcome, items))
            case "watch":
                self.changes = self.client.watch(key, **options)
            case "next":
                change = next(self.changes)
                return {"op": change.op, "key": change.key, "cursor": change.cursor, **show(change.entry)}
            case "live":
                self.live = self.client.live(key, cache_file=cache, on_change=lambda _, names: self.changed.put(names))
            case "changed":
                return self.changed.get()
            case "copy":
                values = {name: plain(value) for name, value in self.live.items()}
                return {"values": values, "age": self.live.age, "failing": bool(self.live.error)}
            case "close":
                self.live.close()
            case _:
                sys.exit(f"unknown command {op}")
        return None


driver = Driver()
for line in sys.stdin:
    print(_json.dumps(driver.outcome(_json.loads(line))), flush=True)
