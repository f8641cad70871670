"""How documents become the types of an application."""

from __future__ import annotations

import datetime
import enum
import subprocess
import sys
import traceback
from dataclasses import InitVar, dataclass, field, make_dataclass
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, ClassVar, Literal, NewType, NotRequired, TypedDict

import orjson
import pydantic
import pytest
import yaml

import kvs


class Level(enum.Enum):
    LOW = "low"
    HIGH = 2


class Limits(TypedDict):
    rate: int
    burst: NotRequired[int]


@dataclass(frozen=True)
class Tree:
    name: str
    children: tuple[Tree, ...] = ()


@dataclass
class Shop:
    kinds: ClassVar[int] = 1
    tree: Tree
    level: Level = Level.LOW
    price: Decimal = Decimal("0.10")
    tags: set[str] = field(default_factory=set)
    routes: dict[str, Path] = field(default_factory=dict)
    secret: InitVar[str] = ""
    length: int = field(init=False)

    def __post_init__(self, secret):
        self.length = len(secret)
        if secret.startswith("hunter"):
            raise ValueError(f"secret {secret!r} is too weak")


class Database(pydantic.BaseModel):
    user: str = "nobody"
    password: pydantic.SecretStr = pydantic.Field(alias="pass")

    @pydantic.field_validator("user")
    @classmethod
    def check_user(cls, user):
        if not user.isalpha():
            raise ValueError(f"{user} is no name")
        return user


class Service(pydantic.BaseModel):
    db: Database
    ports: list[int] | None = None
    label: str = ""


class Strict(pydantic.BaseModel, strict=True):
    pair: tuple[int, Level]


def text(content):
    return kvs.Blob(content.encode(), "text/plain")


def written(content):
    return kvs.Blob(content.encode(), "application/json")


def bound(annotation, value, **options):
    return kvs.FakeStore({"shop": value}).bind("shop", annotation, **options).value


@pytest.mark.parametrize(
    ("annotation", "stored", "expected"),
    [
        (float, 1, 1.0),
        (float | int, 1, 1),
        (int | None, text(" 5\n"), 5),
        (int | None, None, None),
        (int | str, text("5"), "5"),
        (str | None, text("null"), "null"),
        (bool, text("FALSE"), False),
        (bytes, text("ä"), "ä".encode()),
        (Decimal, written("0.1000000000000000000010"), Decimal("0.1000000000000000000010")),
        (Decimal, text("1.10"), Decimal("1.10")),
        (Level, text("2"), Level.HIGH),
        (Literal["1", 1], text("1"), "1"),
        (Literal[1, True], True, True),
        (Annotated[NewType("Port", int), "note"], 80, 80),
        (tuple[int, str], text('[1, "a"]'), (1, "a")),
        (frozenset[int], [1, 1], frozenset([1])),
        (dict[int, list[Any]], written('{"1": [0.50]}'), {1: [0.5]}),
        (Limits, {"rate": 1, "other": 2}, {"rate": 1}),
        (Limits | Tree, {"name": "a", "children": [{"name": "b"}]}, Tree("a", (Tree("b"),))),
        (list[Strict], [{"pair": [1, "low"]}], [Strict(pair=(1, Level.LOW))]),
    ],
)
def test_a_value_is_converted(annotation, stored, expected):
    assert repr(bound(annotation, stored)) == repr(expected)


@pytest.mark.parametrize(
    ("annotation", "stored", "message"),
    [
        (int, "5", "shop must be an integer"),
        (int, True, "shop must be an integer"),
        (list[str], [5], "shop/0 must be a string"),
        (str, None, "shop must be a string"),
        (float, text("NaN"), "shop must be a number"),
        (float, written("1e400"), "shop is beyond the range"),
        (Level, "hunter2", "shop must be one of 'low', 2"),
        (int | bool | None, text("hunter2"), "shop must be an integer, or must be true or false$"),
        (tuple[int, int], [1], "shop must have 2 items"),
        (set[Any], [[]], "shop has an item that a set cannot hold"),
        (Limits | None, {}, "shop/rate is missing"),
        (Tree, {"name": "a", "children": [{"name": 1}]}, "shop/children/0/name must be a string"),
        (list[int], text("[" * 100_000), "shop must be a list"),
        (Shop, {"tree": {"name": "a"}, "secret": "hunter2\n"}, r"ValueError: secret '\*\*\*' is too weak"),
        (Service, {"db": {"user": "hunter2"}}, r"shop/db/user is refused: .*\*\*\* is no name; db/pass: Field req"),
    ],
)
def test_a_mismatch_names_its_place_but_no_value(annotation, stored, message):
    with pytest.raises(kvs.InvalidConfigError, match=message) as error:
        bound(annotation, stored)
    assert "hunter2" not in "".join(traceback.format_exception(error.value))


@pytest.mark.parametrize("annotation", [datetime.date, list[complex] | None, "Undefined"])
def test_an_unsupported_annotation_is_refused_even_without_a_value(annotation):
    with pytest.raises(TypeError, match="Odd"):
        bound(make_dataclass("Odd", [("rare", annotation, None)]), {})


def test_pydantic_gets_parsed_text_only_where_it_refuses_a_string():
    values = {"shop/db": text('{"pass": "1"}'), "shop/ports": text("[80]"), "shop/label": text("[80]")}
    value = kvs.FakeStore(values).bind("shop", Service).value
    assert value == Service(db=Database(**{"pass": "1"}), ports=[80], label="[80]")


def test_a_check_of_a_string_is_reported_although_its_text_is_a_number():
    with pytest.raises(kvs.InvalidConfigError, match="is no name"):
        kvs.FakeStore({"db/user": text("123"), "db/pass": ""}).bind("db", Database)


def test_an_instance_gives_defaults_for_single_members():
    shop = Shop(Tree("old", (Tree("leaf"),)), Level.HIGH, Decimal("1.10"), {"a"}, {"/api": Path("/srv")})
    expected = Shop(Tree("new", (Tree("leaf"),)), Level.HIGH, Decimal("1.10"), {"a"}, {"/api": Path("/srv")})
    assert bound(Shop, {"tree": {"name": "new"}}, defaults=shop) == expected
    service = Service(db=Database(**{"pass": "kept"}))
    database = bound(Service, text('{"db": {"user": "ann"}}'), defaults=service).db
    assert (database.user, database.password.get_secret_value()) == ("ann", "kept")


def test_a_dataclass_is_written_as_it_is_read_but_a_model_is_refused():
    shop = Shop(Tree("a"), Level.HIGH, Decimal("1.10"), {"a", "b"}, {"/": Path("/srv")})
    assert bound(Shop, shop) == shop
    with pytest.raises(TypeError, match="model_dump"):
        kvs.FakeStore({"db": Database(**{"pass": "1"})})


def test_serializers_accept_plain_values():
    plain = kvs.FakeStore({"shop/a": written("[0.50]"), "shop/b": text("db1")}).bind("shop").value
    assert (orjson.dumps(plain), yaml.safe_dump(plain)) == (b'{"a":[0.5],"b":"db1"}', "a:\n- 0.5\nb: db1\n")


def test_an_entry_is_decoded_with_or_without_a_type():
    entry = kvs.Entry("", 0, "shop/port", text("80"))
    assert (entry.decode(), type(entry.decode()), entry.decode(int), str(entry.value)) == ("80", str, 80, "80")
    with pytest.raises(kvs.InvalidConfigError, match="shop/port must be a list"):
        entry.decode(list[int])


def test_pydantic_is_imported_only_by_the_application():
    program = "import sys, kvs; kvs.FakeStore().bind('a', dict[str, int]); assert 'pydantic' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], check=True)


@dataclass(frozen=True)
class Address:
    host: str
    port: int = 5432


@dataclass(frozen=True)
class Route:
    target: Address = Address("localhost")


@dataclass
class Routes:
    main: Address = Address("prod", 6432)
    spare: Route | None = field(default_factory=lambda: Route(Address("spare", 7432)))


class Release(pydantic.BaseModel):
    version: str
    token: pydantic.SecretStr
    channel: Literal["1", "2"]
    folder: Path
    build: str | int


class StrictRelease(pydantic.BaseModel, strict=True):
    version: str
    build: int


@pytest.mark.parametrize(
    ("annotation", "stored", "expected"),
    [
        (str, "-0", "-0"),
        (str | None, "1.10", "1.10"),
        (str | float, "1.10", 1.1),
        (str | float, "1", 1.0),
        (str | int, "-0", 0),
        (str | int, "false", "false"),
        (Any, "-0", 0),
        (Literal["1", "2"], "2", "2"),
        (Literal["1", 1], "1", 1),
        (Path, "2024", Path("2024")),
        (bytes, "12345e7", b"12345e7"),
    ],
)
def test_a_whole_value_is_a_string_only_where_nothing_else_fits(annotation, stored, expected):
    entry = kvs.Entry("", 0, "shop", kvs.FakeStore({"shop/a": written(stored)}).live("shop")["a"])
    for value in bound(annotation, written(stored)), entry.decode(annotation):
        assert (value, type(value)) == (expected, type(expected))


def test_a_union_of_objects_keeps_a_number():
    store = kvs.FakeStore({"shop/a": 1})
    assert store.bind("shop", dict[str, str] | dict[str, int]).value == {"a": 1}


def test_pydantic_gets_the_digits_of_a_whole_value_where_it_wants_a_string():
    values = {"a/version": written("1.10"), "a/token": True, "a/channel": 2, "a/folder": 7, "a/build": 5}
    store = kvs.FakeStore(values)
    assert store.bind("a", Release).value == Release(version="1.10", token="true", channel="2", folder="7", build=5)
    assert store.bind("a", StrictRelease).value == StrictRelease(version="1.10", build=5)


def test_a_number_that_moves_into_a_document_is_no_longer_a_string():
    store = kvs.FakeStore({"shop": {"host": 5}, "shop/host": 5})
    config = store.bind("shop", Address)
    store.delete("shop/host")
    assert (config.value.host, type(config.error)) == ("5", kvs.InvalidConfigError)


def test_a_document_in_text_is_merged_only_for_a_type():
    values = {"a": {"main": {"host": "h"}}, "a/main": text('\ufeff{"port": 1}'), "a/main/note": 2}
    assert kvs.FakeStore(values).bind("a", Routes).value.main == Address("h", 1)
    assert kvs.FakeStore(values).bind("a").value == {"main": {"host": "h", "note": 2}}


def test_stored_members_are_merged_into_the_default_of_a_field():
    value = bound(Routes, {"main": {"host": "db1"}, "spare": {"target": {"port": 1}}})
    assert value == Routes(Address("db1", 6432), Route(Address("spare", 1)))
    assert bound(Routes, {"spare": None}) == Routes(spare=None)


def test_null_removes_a_default_within_a_union_of_a_model() -> None:
    class Pool(pydantic.BaseModel):
        hosts: dict[str, str]
        limit: int | None = 10

    class Model(pydantic.BaseModel):
        pool: str | Pool

    store = kvs.FakeStore({"shop/pool": {"hosts": {"a": None, "b": "2"}, "limit": None}})
    config = store.bind("shop", Model, defaults=Model(pool=Pool(hosts={"a": "1"})))
    assert config.value.pool == Pool(hosts={"b": "2"}, limit=None)
