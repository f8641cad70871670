"""JSON whose numbers keep their digits."""

import dataclasses
import json
from collections.abc import Mapping
from copy import deepcopy
from decimal import Decimal
from enum import Enum
from pathlib import PurePath
from typing import Any


class _Digits(float):
    """A float that prints as it was written, such as 1.10. `Decimal(str(number))` is its exact value."""

    text: str

    def __repr__(self) -> str:
        return self.text


class _NegativeZero(int):
    """The only integer of JSON whose text an `int` would lose."""


_IMMUTABLE = {str, int, float, bool, type(None), _Digits, _NegativeZero}


def _parse_float(text: str) -> float:
    if repr(plain := float(text)) == text:
        return plain
    number = _Digits(text)
    number.text = text
    return number


def _parse_int(text: str) -> int | Decimal:
    try:
        return _NegativeZero() if text == "-0" else int(text)
    except ValueError:  # Python limits the digits that it converts.
        return Decimal(text)


def loads(text: str | bytes) -> Any:
    return json.loads(text, parse_float=_parse_float, parse_int=_parse_int)


def dumps(value: object) -> str:
    if isinstance(value, _Digits) or (isinstance(value, Decimal) and value.is_finite()):
        return str(value)
    if isinstance(value, _NegativeZero):
        return "-0"
    if isinstance(value, Mapping):
        return "{" + ",".join(f"{dumps(_name(name))}:{dumps(member)}" for name, member in value.items()) + "}"
    if isinstance(value, list | tuple):
        return "[" + ",".join(map(dumps, value)) + "]"
    if type(value) not in _IMMUTABLE and (simpler := _simplified(value)) is not value:
        return dumps(simpler)
    # JSON can have half of a surrogate pair, which UTF-8 cannot.
    return json.dumps(value, ensure_ascii=False, allow_nan=False).encode(errors="backslashreplace").decode()


def copy(value: Any) -> Any:
    """A deep copy, which is much faster for parsed JSON than that of the standard library."""
    if type(value) is dict:
        return {name: member if type(member) in _IMMUTABLE else copy(member) for name, member in value.items()}
    if type(value) is list:
        return [item if type(item) in _IMMUTABLE else copy(item) for item in value]
    return value if type(value) in _IMMUTABLE else deepcopy(value)


def plain(value: object) -> object:
    """A copy of a single value, without the subclasses of numbers, which some serializers refuse."""
    if type(value) is _NegativeZero:
        return 0
    return float(value) if type(value) is _Digits else copy(value)


def is_number(value: object) -> bool:
    return isinstance(value, int | float | Decimal) and not isinstance(value, bool)


def members(instance: Any) -> dict[str, Any]:
    """The arguments from which a dataclass can be built again."""
    return {field.name: getattr(instance, field.name) for field in dataclasses.fields(instance) if field.init}


def _simplified(value: object) -> object:
    """What `bind` reads back as the same value."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return members(value)
    if isinstance(value, set | frozenset):
        return sorted(value, key=dumps)
    if hasattr(value, "model_dump"):
        # An automatic dump would silently store asterisks instead of each secret.
        raise TypeError(f'write a {type(value).__name__} as model.model_dump(mode="json"), which masks its secrets')
    return value.value if isinstance(value, Enum) else str(value) if isinstance(value, PurePath) else value


def _name(name: object) -> str:
    return simpler if isinstance(simpler := _simplified(name), str) else dumps(simpler)
