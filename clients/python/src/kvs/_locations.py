"""Tells which names in the location of an issue of pydantic are fields of the application's types."""

import dataclasses
import typing
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Annotated, Any, get_args, get_origin

from ._secrets import Declared, Path


def marked(model: type, issue: Any) -> Path:
    """The location, in which the fields are `Declared`. In doubt, a name is the key of a map."""
    types, path = list(_parts(model)), list[object]()
    for name in issue["loc"]:
        maps = [kind for kind in types if isinstance(cls := get_origin(kind) or kind, type) and _is_map(cls)]
        members = [fields[name] for fields in map(fields_of, types) if name in fields]
        path.append(Declared(name) if members and not maps else name)
        # Any other name is an index or the tag of a union, which leave the candidates as they are.
        if members or maps:
            values = [value for kind in maps for value in get_args(kind)[1:]]
            types = [part for annotation in members + values for part in _parts(annotation)]
    if issue["type"] == "missing" and path and isinstance(path[-1], str):
        path[-1] = Declared(path[-1])
    return tuple(path)


def fields_of(kind: Any) -> dict[str, Any]:
    """The annotations of the fields of a class, by their names and aliases."""
    if not isinstance(kind, type):
        return {}
    if fields := getattr(kind, "__pydantic_fields__", None) or getattr(kind, "model_fields", None):
        return {
            alias: field.annotation
            for name, field in fields.items()
            for alias in (name, *getattr(field.validation_alias, "choices", [field.validation_alias]))
            if isinstance(alias, str)
        }
    if dataclasses.is_dataclass(kind) or hasattr(kind, "__required_keys__"):
        with suppress(NameError, AttributeError, SyntaxError, TypeError):
            return typing.get_type_hints(kind)
    return {}


def _is_map(cls: type) -> bool:
    return issubclass(cls, Mapping) and not hasattr(cls, "__required_keys__")


def _parts(annotation: Any) -> Iterator[Any]:
    """The types at a place, with the members of unions and the items of lists."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Annotated:
        yield from _parts(arguments[0])
    elif getattr(annotation, "__pydantic_root_model__", False) or type(annotation).__name__ == "TypeAliasType":
        # These can refer to themselves, so they count as maps of an unknown type.
        yield dict
    elif arguments and not (isinstance(origin, type) and _is_map(origin)):
        for argument in arguments:
            yield from _parts(argument)
    else:
        yield annotation
