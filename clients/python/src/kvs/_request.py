"""Requests, independent of the node that gets them."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from enum import IntEnum
from typing import Any, Literal, TypedDict
from urllib.parse import quote

from ._errors import KvsError
from ._values import Blob


class Copies(TypedDict, total=False):
    acks: int | Literal["majority", "all"]
    """Waits until the given number of nodes have the write on disk."""
    sites: int
    """Waits until the given number of sites have the write on disk."""


class WriteOptions(Copies, total=False):
    if_match: str
    """The UUID that the current version must have. Only the node that gets the write checks it, so it is no lock."""


class PutOptions(WriteOptions, total=False):
    if_absent: bool
    """Requires that the key has no value."""
    ttl: float | timedelta
    """The seconds after which the value expires."""


class Effect(IntEnum):
    """Decides whether a request can be repeated if its response is lost."""

    READS = 0
    IDEMPOTENT = 1
    ONCE = 2


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    query: dict[str, str] = field(default_factory=dict)
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes | None = None
    effect: Effect = Effect.READS


def key_path(key: str, route: str = "") -> str:
    """Refuses the keys that would lead to another key or route. The node checks the other rules."""
    relative = key.removeprefix("/")
    if route and not relative:
        return f"/kv{route}"
    if any(segment in ("", ".", "..") or segment.startswith("_") for segment in relative.split("/")):
        raise KvsError(f"a segment of {key!r} is empty, '.' or '..', or begins with '_'", "key-malformed", 400)
    return f"/kv/{quote(relative)}{route}"


def prefix_of(text: str) -> str:
    """Checks a prefix, and returns it without its optional first and final slashes."""
    key = re.sub(r"(?<=[^/])/\Z", "", text)
    key_path(key, "/_tree")
    return key.removeprefix("/")


def write(method: str, key: str, body: Blob | None, options: Mapping[str, Any]) -> Request:
    check_names(options, PutOptions)
    query = present(acks=options.get("acks"), sites=options.get("sites"), ttl=duration(options.get("ttl")))
    condition = conditions(options.get("if_match"), options.get("if_absent", False))
    headers = {name.replace("_", "-"): value for name, value in condition.items()}
    if body:
        headers["content-type"] = body.content_type
    # A second delete finds no key, and so waits for no acknowledgements.
    effect = Effect.ONCE if condition or (method == "DELETE" and query) else Effect.IDEMPOTENT
    return Request(method, key_path(key), query, headers, body.data if body else None, effect)


def check_names(options: Mapping[str, object], kind: type) -> None:
    """A misspelt condition must not make a write unconditional."""
    if unknown := options.keys() - kind.__annotations__.keys():
        raise TypeError(f"unexpected keyword argument {min(unknown)!r}")


def conditions(if_match: str | None, if_absent: bool) -> dict[str, str]:
    return present(if_match=None if if_match is None else f'"{if_match}"', if_none_match="*" if if_absent else None)


def duration(time: float | timedelta | None) -> str | None:
    seconds = time.total_seconds() if isinstance(time, timedelta) else time
    return None if seconds is None else f"{round(seconds * 1000)}ms"


def present(**fields: object) -> dict[str, str]:
    return {name: str(value) for name, value in fields.items() if value is not None}
