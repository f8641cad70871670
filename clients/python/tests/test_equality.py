"""Which changes of a typed value reach the callback."""

from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import Any

import pydantic
import pytest

import kvs


@dataclass(frozen=True, slots=True)
class Login:
    password: str = field(compare=False, repr=False)


@pytest.mark.parametrize(
    ("kind", "old", "new"),
    [
        (Any, 1, True),
        (float, 0.0, -0.0),
        (Decimal, "1.1", "1.10"),
        (Path, "a", "b"),
        (set[Any], [1], [True]),
        (Enum("Level", {"LOW": 1, "HIGH": 2}), 1, 2),
        (datetime, "2026-01-01T01:00:00+01:00", "2026-01-01T00:00:00Z"),
        (Login, {"password": "a"}, {"password": "b"}),
        (pydantic.SecretStr, "a", "b"),
        (pydantic.AnyUrl, "db://a", "db://b"),
    ],
)
def test_only_a_real_change_is_reported(kind: Any, old: object, new: object) -> None:
    store, calls = kvs.FakeStore({"shop/a": old}), list[object]()
    config = store.bind("shop", pydantic.create_model("Settings", a=(kind, ...)), on_change=calls.append)
    store.put("shop/unknown", str(config.value.a))
    assert not calls
    store.put("shop/a", new)
    assert len(calls) == 1


def test_a_value_that_cannot_be_compared_has_changed() -> None:
    @dataclass
    class Settings:
        port: int

        def __post_init__(self) -> None:
            port, self.port = self.port, 0
            self.read = lambda: port

    store = kvs.FakeStore({"shop/port": 80})
    config = store.bind("shop", Settings)
    store.put("shop/port", 81)
    assert config.value.read() == 81
