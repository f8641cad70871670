"""JSON whose numbers keep their digits."""

import json
from collections.abc import Mapping
from decimal import Decimal
from typing import Any


class _Digits(float):
    """A float that prints as it was written, such as 1.10. `Decimal(str(number))` is its exact value."""

    text: str

    def __repr__(self) -> str:
        return self.text


def _parse_float(text: str) -> float:
    if repr(plain := float(text)) == text:
        return plain
    number = _Digits(text)
    number.text = text
    return number


def _parse_int(text: str) -> int | Decimal:
    try:
        return int(text)
    except ValueError:  # Python limits the digits that it converts.
        return Decimal(text)


def loads(text: str | bytes) -> Any:
    return json.loads(text, parse_float=_parse_float, parse_int=_parse_int)


def dumps(value: object) -> str:
    if isinstance(value, _Digits) or (isinstance(value, Decimal) and value.is_finite()):
        return str(value)
    if isinstance(value, Mapping):
        return "{" + ",".join(f"{dumps(_name(name))}:{dumps(member)}" for name, member in value.items()) + "}"
    if isinstance(value, list | tuple):
        return "[" + ",".join(map(dumps, value)) + "]"
    # JSON can have half of a surrogate pair, which UTF-8 cannot.
    return json.dumps(value, ensure_ascii=False, allow_nan=False).encode(errors="backslashreplace").decode()


def _name(name: object) -> str:
    return name if isinstance(name, str) else dumps(name)
