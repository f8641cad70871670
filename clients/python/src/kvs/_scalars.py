"""Converts single values of a document."""

import math
import pathlib
from collections.abc import Callable, Sequence
from decimal import Decimal
from enum import Enum
from typing import Any

from . import _json
from ._document import Bare, MismatchError, Text, plain
from ._secrets import Path

Converter = Callable[[Any, Path], Any]


def parsed(node: object) -> Any:
    return node.parsed() if isinstance(node, Text) else node.value if isinstance(node, Bare) else node


def _as_text(node: object) -> object:
    return Text(node.text) if isinstance(node, Bare) else node


def scalar(annotation: object) -> Converter | None:
    if annotation is Any or annotation is object:
        return lambda node, _: plain(node)
    if not isinstance(annotation, type):
        return None
    if issubclass(annotation, Enum):
        return choice(list(annotation))
    if issubclass(annotation, pathlib.PurePath):
        return lambda node, path: annotation(node if isinstance(node, pathlib.PurePath) else _string(node, path))
    return _CONVERTERS.get(annotation)


def choice(options: Sequence[object]) -> Converter:
    """For the members of an `Enum`, or the arguments of a `Literal`."""
    values = [option.value if isinstance(option, Enum) else option for option in options]

    def convert(node: object, path: Path) -> object:
        for candidate in plain(node), plain(parsed(node)), plain(_as_text(node)):
            for option, value in zip(options, values, strict=True):
                if candidate is option or (
                    candidate == value and isinstance(candidate, bool) == isinstance(value, bool)
                ):
                    return option
        raise MismatchError(path, f"must be one of {', '.join(map(repr, values))}")

    return convert


def _exactly(kind: type, description: str) -> Converter:
    def convert(node: object, path: Path) -> object:
        if type(value := plain(parsed(node))) is not kind:
            raise MismatchError(path, f"must be {description}")
        return value

    return convert


def _string(node: object, path: Path) -> str:
    if not isinstance(node := _as_text(node), str):
        raise MismatchError(path, "must be a string")
    return str(node) if isinstance(node, Text) else node


def _bytes(node: object, path: Path) -> bytes:
    if not isinstance(node := _as_text(node), bytes | Text):
        raise MismatchError(path, "must be bytes or text")
    return node if isinstance(node, bytes) else node.encode()


def _decimal(node: object, path: Path) -> Decimal:
    if not _json.is_number(value := parsed(node)):
        raise MismatchError(path, "must be a number")
    try:
        return Decimal(str(value))
    except ArithmeticError:
        raise MismatchError(path, "is beyond the range of numbers") from None


def _float(node: object, path: Path) -> float:
    number = _decimal(node, path)
    # Only a default can be infinite as a decimal number too.
    if math.isinf(value := float(number)) and number.is_finite():
        raise MismatchError(path, "is beyond the range of a float")
    return value


_CONVERTERS: dict[type, Converter] = {
    type(None): _exactly(type(None), "null"),
    bool: _exactly(bool, "true or false"),
    int: _exactly(int, "an integer"),
    float: _float,
    Decimal: _decimal,
    str: _string,
    bytes: _bytes,
}
