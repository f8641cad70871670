"""Documents: parsed JSON that may also contain text, bytes and the objects of an application's defaults."""

import contextlib
import dataclasses
import re
from collections.abc import Iterator, Mapping
from copy import deepcopy
from enum import Enum
from typing import Any

from . import _json
from ._errors import InvalidConfigError

Path = tuple[object, ...]

_MAX_MESSAGE = 300


class Text(str):
    """Stored text. Unlike a string of JSON, it is parsed where the type wants something else."""

    def parsed(self) -> object:
        """Returns the text itself if it is not JSON, or only a string of JSON."""
        if (word := self.strip().lower()) in ("true", "false"):
            return word == "true"
        try:
            value = _json.loads(self.strip())
        except (ValueError, RecursionError):
            return self
        return self if isinstance(value, str) or word in ("nan", "infinity", "-infinity") else value


class MismatchError(Exception):
    """A place in a document is invalid. `problem` continues a sentence about it, and has no stored value."""

    def __init__(self, path: Path, problem: str) -> None:
        self.path, self.problem = path, problem


@contextlib.contextmanager
def reporting(key: str) -> Iterator[None]:
    """Turns a mismatch into the error for the application."""
    try:
        yield
    except (MismatchError, RecursionError) as error:
        mismatch = error if isinstance(error, MismatchError) else MismatchError((), "is nested too deeply")
        place = "/".join(map(str, (key, *mismatch.path))).removeprefix("/") or "the root"
        raise InvalidConfigError(f"the configuration is invalid: {place} {mismatch.problem}") from None


def build(nodes: Mapping[str, object], defaults: object = None, *, parses_text: bool = False) -> object:
    """Joins values by their names, where the empty name is the base. The result shares parts with the arguments."""
    if not nodes:
        return {} if defaults is None else defaults
    root = _joined(nodes)
    return root if defaults is None else _merged(defaults, root, parses_text)


def of_defaults(defaults: object) -> object:
    if not isinstance(defaults, Mapping):
        return _unfolded(defaults)
    try:
        return build({str(name).strip("/"): _unfolded(value) for name, value in defaults.items()})
    except MismatchError as mismatch:
        raise TypeError(f"the default {'/'.join(map(str, mismatch.path))} {mismatch.problem}") from None


def plain(node: Any) -> Any:
    """A copy that has only the ordinary types."""
    if type(node) is dict:
        return {name: plain(member) for name, member in node.items()}
    if type(node) is list:
        return [plain(item) for item in node]
    return str(node) if type(node) is Text else _json.plain(node)


def is_same(one: Any, other: Any) -> bool:
    """Unlike `==`, this tells 1 from true, 1.1 from 1.10, and text from a string."""
    if one is other:
        return True
    if type(one) is not type(other):
        return False
    if isinstance(one, dict):
        return one.keys() == other.keys() and all(is_same(member, other[name]) for name, member in one.items())
    if isinstance(one, list):
        return len(one) == len(other) and all(map(is_same, one, other))
    return bool(repr(one) == repr(other) if isinstance(one, float) else one == other)


def without_values(message: str, node: object) -> str:
    """Removes what the message of an application's check quotes from the document."""
    quoted = {text for text in _spellings(node) if text and text in message}
    for text in sorted(quoted, key=len, reverse=True):
        # A short value is likely to be a part of an innocent word.
        message = re.sub(re.escape(text) if len(text) > 5 else rf"(?<!\w){re.escape(text)}(?!\w)", "***", message)
    return message[:_MAX_MESSAGE]


def _spellings(node: object) -> Iterator[str]:
    if isinstance(node, dict | list):
        for member in node.values() if isinstance(node, dict) else node:
            yield from _spellings(member)
    elif isinstance(node, str):
        yield from (node, node.strip(), repr(node)[1:-1])
        if isinstance(node, Text) and (parsed := node.parsed()) is not node:
            yield from _spellings(parsed)
    elif isinstance(node, bytes):
        yield repr(node)[2:-1]
    elif _json.is_number(node):
        yield from (str(node), str(plain(node)))


def _joined(nodes: Mapping[str, object]) -> object:
    holder: dict[str, Any] = {}
    # These are the objects that were created here, and may be modified. The values keep their identifiers in use.
    own: dict[int, object] = {}
    # A name sorts before those below it.
    for name in sorted(nodes):
        parent, segments = holder, ["", *name.split("/")] if name else [""]
        for depth, segment in enumerate(segments[:-1]):
            child = parent.get(segment, {})
            if not isinstance(child, dict):
                if "/".join(segments[1 : depth + 1]) in nodes:
                    raise MismatchError(tuple(segments[1 : depth + 1]), "has keys below it, so it must be an object")
                child = {}
            if id(child) not in own:
                child = parent[segment] = dict(child)
                own[id(child)] = child
            parent = child
        parent[segments[-1]] = _merged(parent.get(segments[-1]), nodes[name], False)
    return holder[""]


def _merged(lower: object, upper: object, parses_text: bool) -> object:
    if not isinstance(lower, dict) or not lower:
        return upper
    # A default that is an object shows that the type wants one here.
    members = upper.parsed() if parses_text and isinstance(upper, Text) else upper
    if not isinstance(members, dict):
        return upper
    return lower | {name: _merged(lower.get(name), member, parses_text) for name, member in members.items()}


def _unfolded(value: Any) -> object:
    """Turns instances into objects, so that the store can replace single members."""
    if fields := getattr(type(value), "__pydantic_fields__", None) or getattr(type(value), "model_fields", None):
        if getattr(value, "__pydantic_root_model__", False):
            return _unfolded(value.root)
        members = {_alias(name, field): getattr(value, name) for name, field in fields.items()}
        return _unfolded(members | (getattr(value, "__pydantic_extra__", None) or {}))
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return _unfolded(_json.members(value))
    if isinstance(value, Mapping):
        return {str(name.value if isinstance(name, Enum) else name): _unfolded(item) for name, item in value.items()}
    if type(value) in (list, tuple, set, frozenset):
        return [_unfolded(item) for item in value]
    return deepcopy(value)


def _alias(name: str, field: Any) -> str:
    aliases = getattr(field.validation_alias, "choices", [field.validation_alias])
    return next((alias for alias in aliases if isinstance(alias, str)), name)
