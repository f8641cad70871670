"""Converts a document with pydantic 2, which only the application imports."""

import contextlib
import sys
from collections.abc import Container
from typing import Any

from . import _json
from ._document import Bare, MismatchError, Text, plain, unwrapped, without_values
from ._locations import fields_of, marked
from ._scalars import Converter
from ._secrets import Declared, Path, shown

_MAX_ISSUES = 5
# A string might resolve these kinds of issues.
_WANTS_STRING = ("string_type", "bytes_type", "path_type", "literal_error", "enum")


def is_model(annotation: object) -> bool:
    """This includes the dataclasses of pydantic."""
    return isinstance(annotation, type) and hasattr(annotation, "__pydantic_validator__")


def converter(annotation: Any) -> Converter | None:
    if not is_model(annotation):
        return None
    pydantic = sys.modules["pydantic"]
    adapter = pydantic.TypeAdapter(annotation)
    is_strict = getattr(annotation, "model_config", {}).get("strict")

    def validate(node: object) -> object:
        # In strict mode, only JSON can become a tuple, an enumeration or a date.
        if is_strict:
            with contextlib.suppress(TypeError):
                return adapter.validate_json(_json.dumps(unwrapped(node)))
        return adapter.validate_python(plain(node))

    def convert(node: object, path: Path) -> object:
        holder, first_issues = [_containers_copied(node)], list[Any]()
        while True:
            try:
                return validate(holder[0])
            except pydantic.ValidationError as error:
                issues = error.errors(include_url=False)
            except Exception as error:
                raise failed_check(error, node, path, fields_of(annotation)) from None
            first_issues = first_issues or issues
            if not sum(_reinterpret(holder, issue) for issue in issues):
                raise _mismatch(annotation, [_original(issue, first_issues) for issue in issues], node, path)

    return convert


def failed_check(error: Exception, node: object, path: Path, fields: Container[str]) -> MismatchError:
    """For an exception of the application's own validation."""
    message = without_values(f"{type(error).__name__}: {error}", node, path, fields)
    return MismatchError(path, f"fails its check: {message}")


def _containers_copied(node: object) -> object:
    if isinstance(node, dict):
        return {name: _containers_copied(member) for name, member in node.items()}
    return [_containers_copied(item) for item in node] if isinstance(node, list) else node


def _reinterpret(holder: list[object], issue: Any) -> bool:
    """Replaces the text or bare value that the issue is about. A location also has tags of unions, besides members."""
    parent: Any = holder
    name = 0
    for part in issue["loc"]:
        if isinstance(node := parent[name], dict | list) and part in (
            node if isinstance(node, dict) else range(len(node))
        ):
            parent, name = node, part
    if isinstance(bare := parent[name], Bare) and issue["type"] in _WANTS_STRING:
        parent[name] = bare.text
        return True
    if not isinstance(text := parent[name], Text) or issue["type"].startswith("string_"):
        return False
    parent[name] = text.parsed()
    return parent[name] is not text


def _original(issue: Any, first_issues: list[Any]) -> Any:
    """A string that has failed a check is no string after it was parsed, which is not the application's problem."""
    if issue["type"] != "string_type":
        return issue
    return next((first for first in first_issues if first["loc"] == issue["loc"]), issue)


def _mismatch(model: type, issues: list[Any], node: object, path: Path) -> MismatchError:
    def describe(issue: Any) -> tuple[Path, str]:
        location = marked(model, issue)
        fields = {*fields_of(model), *(name for name in location if isinstance(name, Declared))}
        return (*path, *location), _message(issue, node, path, fields)

    (first_place, first_message), *others = map(describe, issues[:_MAX_ISSUES])
    more = "".join(f"; {shown(place, len(path))}: {message}" for place, message in others)
    return MismatchError(first_place, f"is refused: {first_message}{more}")


def _message(issue: Any, node: object, path: Path, fields: Container[str]) -> str:
    message: str = issue["msg"]
    # These name the limits of the type, and never the input.
    if issue["type"].startswith(("greater_than", "less_than", "string_too", "literal_error", "enum", "missing")):
        return message
    # A parser quotes parts of its input, which cannot be recognised.
    if issue["type"].endswith("_parsing") and (detail := issue.get("ctx", {}).get("error")):
        message = message.removesuffix(f", {detail}")
    return without_values(message, node, path, fields)
