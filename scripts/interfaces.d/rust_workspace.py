"""Joins rustdoc's JSON files of several crates into that of one crate, `workspace`, in which each of them is a module.

rustdoc does not describe what a crate re-exports from another one, so no comparison of single crates can see those items.

    rust_workspace.py FILE… >JOINED
"""

import json
import sys
from collections import defaultdict
from collections.abc import Callable, Hashable
from itertools import count
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# The numbers in these fields are ids of items.
ID_FIELDS = {"id", "items", "impls", "implementations", "variants", "fields", "tuple"}


class Workspace:
    def __init__(self, names: list[str]) -> None:
        self.names = names
        self.ids: dict[Hashable, int] = defaultdict(count().__next__)
        self.dependencies: dict[str, int] = defaultdict(count(1).__next__)
        self.index: dict[int, Json] = {}
        self.paths: dict[int, Json] = {}
        self.roots: list[int] = []

    def add(self, name: str, crate: Json) -> None:
        # Each file has ids of its own, but all of them know an item by the path of its definition. Only items within
        # functions can share a path, and no other crate refers to those.
        keys = {(it["kind"], *it["path"]): int(id) for id, it in crate["paths"].items()}
        shared = {id: key for key, id in keys.items()}

        def new_id(id: int) -> int:
            return self.ids[shared.get(id, (name, id))]

        for id, summary in crate["paths"].items():
            home = summary["path"][0]
            crate_id = 0 if home in self.names else self.dependencies[home]
            self.paths[new_id(int(id))] = summary | {"crate_id": crate_id}
        for item in without_blanket_impls(crate["index"]):
            # Findings name the crate instead of the file, so that they stay the same when code moves.
            span = item["span"] and item["span"] | {"filename": name}
            item.update(span=span, docs=None, links={})
            if item["crate_id"] == 0:
                self.index[new_id(item["id"])] = renumber(item, new_id)
        self.roots.append(new_id(crate["root"]))
        self.index[self.roots[-1]]["inner"]["module"]["is_crate"] = False

    def joined(self) -> Json:
        root = self.ids["root"]
        module = {"is_crate": True, "items": self.roots, "is_stripped": False}
        own = {
            "id": root,
            "name": "workspace",
            "attrs": [],
            "inner": {"module": module},
        }
        return {
            "root": root,
            "index": self.index | {root: self.index[self.roots[0]] | own},
            "paths": self.paths,
            "external_crates": {
                id: {"name": name, "html_root_url": None, "path": ""}
                for name, id in self.dependencies.items()
            },
        }


def without_blanket_impls(index: dict[str, Json]) -> list[Json]:
    """What each type gets from an `impl<T> Trait for T` is most of a file, and follows from the rest."""
    blanket = {
        item["id"]
        for item in index.values()
        if item["inner"].get("impl", {}).get("blanket_impl")
    }
    items = [item for item in index.values() if item["id"] not in blanket]
    for item in items:
        [inner] = item["inner"].values()
        for field in ("impls", "implementations"):
            if isinstance(inner, dict) and field in inner:
                inner[field] = [id for id in inner[field] if id not in blanket]
    return items


def renumber(value: Any, new_id: Callable[[int], int], field: str = "") -> Any:
    if isinstance(value, dict):
        return {key: renumber(part, new_id, key) for key, part in value.items()}
    if isinstance(value, list):
        return [renumber(part, new_id, field) for part in value]
    return new_id(value) if field in ID_FIELDS and isinstance(value, int) else value


files = [Path(file) for file in sys.argv[1:]]
workspace = Workspace([file.stem for file in files])
for file in files:
    crate = json.loads(file.read_text())
    workspace.add(file.stem, crate)
# The other fields, such as the version of the format, are the same in all files.
print(json.dumps(crate | workspace.joined()))
