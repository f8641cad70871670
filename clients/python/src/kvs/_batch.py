"""The operations of a batch, and their results."""

from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import timedelta
from typing import Any

from ._errors import KvsError, from_problem
from ._request import Copies, Effect, Request, check_names, conditions, duration, present
from ._values import Entry, Version, encode, to_entry, value_fields


@dataclass(frozen=True)
class Get:
    """Reads a key. Its result is an `Entry`."""

    key: str


@dataclass(frozen=True)
class Put:
    """Writes a key. Its result is a `Version`."""

    key: str
    value: object
    _: KW_ONLY
    ttl: float | timedelta | None = None
    if_match: str | None = None
    if_absent: bool = False


@dataclass(frozen=True)
class Delete:
    """Deletes a key. Its result is None."""

    key: str
    _: KW_ONLY
    if_match: str | None = None


Operation = Get | Put | Delete
Result = Entry | Version | KvsError | None


def request(operations: Sequence[Operation], copies: Copies, **fields: object) -> Request:
    check_names(copies, Copies)
    items = [_item(operation) for operation in operations]
    body = encode({**fields, "items": [item for item, _ in items]}).data
    effect = max((effect for _, effect in items), default=Effect.READS)
    return Request("POST", "/kv/_batch", present(**copies), body=body, effect=effect)


def result(operation: Operation, fields: dict[str, Any]) -> Result:
    if "problem" in fields:
        return from_problem(fields["problem"])
    if isinstance(operation, Get):
        return to_entry(operation.key, fields)
    return version(operation, fields)


def version(operation: Put | Delete, fields: dict[str, Any]) -> Version | None:
    return Version(fields["uuid"], fields["timestamp"]) if isinstance(operation, Put) else None


def _item(operation: Operation) -> tuple[dict[str, object], Effect]:
    match operation:
        case Get(key):
            return {"op": "get", "key": key}, Effect.READS
        case Delete(key):
            return {"op": "delete", "key": key, **conditions(operation.if_match, False)}, Effect.ONCE
        case Put(key, value):
            condition = conditions(operation.if_match, operation.if_absent)
            fields = present(op="put", key=key, ttl=duration(operation.ttl), **condition)
            return {**fields, **value_fields(value, "value")}, Effect.ONCE if condition else Effect.IDEMPOTENT
