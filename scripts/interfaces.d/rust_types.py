"""Prints the public items that are gone or have other types in the second of two files from rust_workspace.py.

cargo-semver-checks compares no types, and misses type aliases, re-exports of dependencies and most implementations of traits.
This also reports a type that has only become more general.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]
ItemPath = tuple[str, ...]

# A module can have a function and a type of the same name, and a struct a field and a method.
SUFFIXES = {"function": "()", "macro": "!", "struct_field": " (field)"}
TYPES = ("struct", "enum", "union", "trait", "type_alias")


class Interface:
    def __init__(self, file: str) -> None:
        content = json.loads(Path(file).read_text())
        self.index = {int(id): item for id, item in content["index"].items()}
        self.origins = {int(id): it for id, it in content["paths"].items()}
        # The ids of all items that are offered to callers, by each path that leads to them.
        self.items = dict(self.walk(content["root"], (), ()))
        # Callers also use the members of a struct that a result or a field has, even if no path leads to it.
        while found := self.structs_without_path():
            self.items |= found
        self.names: dict[int, ItemPath] = {}

    def structs_without_path(self) -> dict[ItemPath, int]:
        known = set(self.items.values()) & self.index.keys()
        used = set(mentioned([self.index[id]["inner"] for id in known]))
        return {
            path: member
            for id in sorted((used & self.index.keys()) - known)
            if self.is_offered(id) and "struct" in self.index[id]["inner"]
            for path, member in self.walk(id, (self.index[id]["name"],), ())
            if path not in self.items and not needs_path(self.index[member])
        }

    def walk(
        self, id: int, path: ItemPath, parents: tuple[int, ...]
    ) -> Iterator[tuple[ItemPath, int]]:
        yield path, id
        if id in self.index and id not in parents:
            for name, member in self.members(id).items():
                yield from self.walk(member, (*path, name), (*parents, id))

    def members(self, id: int, globs: tuple[int, ...] = ()) -> dict[str, int]:
        named: dict[str, int] = {}
        imported: dict[str, int] = {}
        for item in self.children(id):
            use = item["inner"].get("use")
            if not use:
                named[item["name"] + self.suffix(item["id"])] = item["id"]
            elif not use["is_glob"]:
                if self.is_offered(use["id"]):
                    named[use["name"] + self.suffix(use["id"])] = use["id"]
            elif use["id"] not in self.index:
                imported[f"* of {use['source']}"] = use["id"]
            elif use["id"] not in globs:
                imported |= self.members(use["id"], (*globs, id))
        return imported | named

    def children(self, id: int) -> Iterator[Json]:
        """Yields what is offered within an item, also by its inherent implementations."""
        for child in filter(self.is_offered, ids_within(parts(self.index[id])[1])):
            kind, inner = parts(self.index[child])
            if kind != "impl":
                yield self.index[child]
            elif not inner["trait"]:
                yield from self.children(child)

    def is_offered(self, id: int) -> bool:
        if item := self.index.get(id):
            is_hidden = {"other": "#[doc(hidden)]"} in item["attrs"]
            return item["visibility"] in ("public", "default") and not is_hidden
        if id in self.origins and self.origins[id]["crate_id"] == 0:
            sys.exit(f"{'::'.join(self.origins[id]['path'])} is not described")
        return True

    def suffix(self, id: int) -> str:
        return SUFFIXES.get(parts(self.index[id])[0], "") if id in self.index else ""

    def signature(self, id: int) -> Any:
        if id not in self.index:
            return self.name(id)
        kind, inner = parts(self.index[id])
        if kind in ("module", "variant", "macro"):
            return kind
        if kind == "struct_field":
            return self.plain(inner)
        if kind == "function":
            inputs = [type for _, type in inner["sig"]["inputs"]]
            header = inner["header"]["is_async"]
            return self.plain(
                [inputs, inner["sig"]["output"], inner["generics"], header]
            )
        own = [inner.get(field) for field in ("type", "generics", "bounds")]
        return self.name(id) if kind in TYPES else None, self.plain(own)

    def implementations(self) -> Iterator[tuple[str, str]]:
        """Yields the title and the signature of each implementation of a trait that callers can use."""
        for id, item in self.index.items():
            impl = item["inner"].get("impl")
            # cargo-semver-checks compares the automatic traits, such as `Send`.
            if not impl or not impl["trait"] or impl["is_synthetic"]:
                continue
            head = [impl["trait"], impl["for"]]
            own = [it for it in mentioned(head) if it in self.index]
            if self.is_offered(id) and all(it in self.names for it in own):
                members = (self.index[member] for member in impl["items"])
                types = {
                    member["name"]: member["inner"]["assoc_type"]
                    for member in members
                    if "assoc_type" in member["inner"]
                }
                signature = self.plain([head, impl["generics"], types])
                title = "impl {} for {}".format(*map(self.text, head))
                yield title, json.dumps(signature, sort_keys=True)

    def text(self, type: Any) -> str:
        """Shows the names in a type, without references, lifetimes and the like."""
        if isinstance(type, list):
            return ", ".join(filter(None, map(self.text, type)))
        if not isinstance(type, dict):
            return ""
        if "id" not in type:
            name = type.get("primitive") or type.get("generic")
            return name or self.text(list(type.values()))
        name, arguments = self.name(type["id"]), self.text(type["args"])
        name = "::".join(name) if type["id"] in self.index else name[-1]
        return f"{name}<{arguments}>" if arguments else name

    def plain(self, type: Any) -> Any:
        """Replaces ids, and paths as they are written in the source, by names that both sides share."""
        if isinstance(type, list):
            return [self.plain(part) for part in type]
        if not isinstance(type, dict):
            return type
        if "id" in type:
            return self.name(type["id"]), self.plain(type["args"])
        # The name of such a parameter is the source of an `impl Trait`.
        if type.get("kind", {}).get("type", {}).get("is_synthetic"):
            return None
        return {name: self.plain(part) for name, part in type.items()}

    def name(self, id: int) -> ItemPath:
        """A type is known by a path that callers use, so its definition may move, also to another crate."""
        if id not in self.index:
            return tuple(self.origins[id]["path"])
        return self.names.get(id, (self.index[id]["name"],))

    def rank(self, path: ItemPath) -> tuple[bool, int, ItemPath]:
        """Prefers the paths in the crate that defines an item, and then short ones."""
        span = self.index.get(self.items[path], {}).get("span")
        return bool(span) and (span["filename"],) != path[:1], len(path), path


def parts(item: Json) -> tuple[str, Any]:
    [(kind, inner)] = item["inner"].items()
    return kind, inner


def needs_path(member: Json) -> bool:
    """Whether a member of a type is out of reach for a caller that has only a value of that type."""
    kind, inner = parts(member)
    if kind == "function":
        return all(name != "self" for name, _ in inner["sig"]["inputs"])
    return kind == "assoc_const"


def ids_within(inner: Any) -> Iterator[int]:
    if isinstance(inner, dict):
        for field in ("items", "variants", "impls", "fields", "tuple"):
            yield from (id for id in inner.get(field, []) if isinstance(id, int))
        for shape in ("kind", "plain", "struct"):
            yield from ids_within(inner.get(shape))


def mentioned(type: Any) -> Iterator[int]:
    if isinstance(type, dict):
        yield from [type["id"]] if "id" in type else []
        type = list(type.values())
    for part in type if isinstance(type, list) else []:
        yield from mentioned(part)


def findings(old: Interface, new: Interface) -> Iterator[str]:
    for path in old.items.keys() - new.items.keys():
        if path[:-1] in new.items:
            yield "::".join(path) + " is gone or hidden"
    # An item with several paths is named and reported by the best one that both sides have.
    pairs: dict[tuple[int, int], ItemPath] = {}
    for path in sorted(old.items.keys() & new.items.keys(), key=old.rank):
        old.names.setdefault(old.items[path], path)
        new.names.setdefault(new.items[path], path)
        pairs.setdefault((old.items[path], new.items[path]), path)
    for (before, after), path in pairs.items():
        if old.signature(before) != new.signature(after):
            yield "::".join(path) + " has another type"
    kept = {signature for _, signature in new.implementations()}
    for title, signature in old.implementations():
        if signature not in kept:
            yield f"{title} is gone or has other types"


for finding in findings(Interface(sys.argv[1]), Interface(sys.argv[2])):
    print(finding)
