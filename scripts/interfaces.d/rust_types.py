"""Prints the public fields and functions whose types differ between two JSON files of rustdoc.

cargo-semver-checks does not compare types. This also reports a type that has only become more general.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any


class Crate:
    def __init__(self, file: str) -> None:
        content = json.loads(Path(file).read_text())
        self.index, self.paths = content["index"], content["paths"]
        self.types = dict(self.members([content["root"]], ""))

    def members(
        self,
        ids: list[int],
        parent: str,
        alias: str = "",
        in_enum_or_trait: bool = False,
    ) -> Iterator[tuple[str, Any]]:
        """Yields the paths by which callers reach these items and their members, each with its type."""
        for item in filter(None, (self.index.get(str(id)) for id in ids)):
            [(kind, inner)] = item["inner"].items()
            path = f"{parent}::{alias or item['name']}" if alias != "*" else parent
            if kind == "impl" and not inner["trait"]:
                yield from self.members(inner["items"], parent)
            elif not (item["visibility"] == "public" or alias or in_enum_or_trait):
                continue
            elif kind == "use":
                yield from self.members(
                    [inner["id"]], parent, "*" if inner["is_glob"] else inner["name"]
                )
            elif kind == "function":
                parameters = [type for _, type in inner["sig"]["inputs"]]
                yield (
                    path,
                    self.plain(
                        [
                            parameters,
                            inner["sig"]["output"],
                            inner["header"]["is_async"],
                        ]
                    ),
                )
            elif kind in ("struct_field", "constant", "assoc_const", "type_alias"):
                yield path, self.plain(inner.get("type", inner))
            elif kind in ("module", "struct", "enum", "variant", "trait"):
                yield from self.members(
                    children(inner),
                    path,
                    in_enum_or_trait=kind not in ("module", "struct"),
                )

    def plain(self, type: Any) -> Any:
        """Names each type by its crate and its own name, so that it may move to another module."""
        if isinstance(type, list):
            return [self.plain(part) for part in type]
        if not isinstance(type, dict):
            return type
        if "id" in type:
            path = self.paths.get(str(type["id"]), {}).get("path", [type["path"]])
            return path[0], path[-1], self.plain(type["args"])
        return {name: self.plain(part) for name, part in type.items()}


def children(inner: dict[str, Any]) -> list[int]:
    ids = [
        id
        for name in ("items", "variants", "impls", "fields", "tuple")
        for id in inner.get(name, [])
    ]
    shapes = [inner.get(name) for name in ("kind", "plain", "struct")]
    return ids + [
        id for shape in shapes if isinstance(shape, dict) for id in children(shape)
    ]


old, new = (Crate(file).types for file in sys.argv[1:])
for path in old.keys() & new.keys():
    if old[path] != new[path]:
        print(f"{path.split('::', 2)[2]} has another type")
