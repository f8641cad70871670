"""A stored null that the type refuses removes the member of the defaults beneath it."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from ._document import MismatchError
from ._scalars import Converter
from ._secrets import Path


def convert_over(defaults: object, document: object, convert: Converter, root: Path) -> object:
    """Converts a document that was built on the defaults, and is stored at `root`."""
    nulls, removed, guessed = list(_nulls(defaults, document, ())), set[Path](), list[Path]()
    cause: MismatchError | None = None
    while True:
        try:
            value = convert(_without(document, removed), root)
            break
        except MismatchError as mismatch:
            place = _place(document, mismatch.path[len(root) :])
            if not (suspects := [path for path in nulls if path[: len(place)] == place and path not in removed]):
                raise cause or mismatch from None
            removed.update(suspects)
            # A union or a check names only the object around a null. A wrong guess may cause the next mismatch.
            if suspects != [place]:
                guessed, cause = guessed + suspects, cause or mismatch
    for path in guessed:
        with suppress(MismatchError):
            value = convert(_without(document, removed - {path}), root)
            removed.remove(path)
    return value


def _nulls(default: object, node: object, path: Path) -> Iterator[Path]:
    if isinstance(default, dict) and isinstance(node, dict):
        for name, member in default.items():
            yield from _nulls(member, node[name], (*path, name))
    elif path and node is None and default is not None:
        yield path


def _place(node: object, path: Path) -> Path:
    """The part of a path that the document has. Pydantic adds the tags of unions."""
    place: Path = ()
    for name in path:
        if isinstance(node, dict) and name in node:
            node, place = node[name], (*place, name)
    return place


def _without(node: Any, paths: set[Path]) -> object:
    if not paths:
        return node
    return {
        name: _without(member, {path[1:] for path in paths if path[0] == name})
        for name, member in node.items()
        if (name,) not in paths
    }
