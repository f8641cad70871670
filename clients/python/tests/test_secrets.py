"""Below a segment `secrets`, messages show only the names that come from the application."""

from dataclasses import dataclass, field

import pydantic
import pytest

import kvs


@dataclass
class Account:
    port: int


@dataclass
class Vault:
    accounts: dict[str, list[Account]] = field(default_factory=dict)
    tokens: dict[str, str] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if self.tokens:
            raise ValueError(f"tokens has {list(self.tokens)}")


class Model(pydantic.BaseModel, extra="forbid"):
    accounts: dict[str, list[Account]] | None = pydantic.Field(None, alias="logins")
    tokens: dict[str, str] = {}

    @pydantic.field_validator("tokens")
    @classmethod
    def check_tokens(cls, tokens: dict[str, str]) -> None:
        raise ValueError(f"tokens has {list(tokens)}")


@pytest.mark.parametrize(
    ("annotation", "stored", "message"),
    [
        (Vault, {"accounts": {"hunter2": [{"port": "a"}]}}, "/accounts/*/0/port must be an integer"),
        (Vault, {"accounts": {"port": [{}]}}, "/accounts/*/0/port is missing"),
        (Vault, {"tokens": {"hunter2": "xyz"}}, " fails its check: ValueError: tokens has ['*']"),
        (dict[int, int], {"hunter2": 1}, "/* must be an integer"),
        (Model, {"logins": {"port": [{"port": None}]}}, "/logins/*/0/port is refused: Input should be a valid integer"),
        (Model, {"logins": {"hunter2": [{}]}, "swordfish": 1}, "/logins/*/0/port is refused: Field required; *: Extra"),
        (Model, {"tokens": {"hunter2": "xyz"}}, "/tokens is refused: Value error, tokens has ['*']"),
    ],
)
def test_stored_names_are_masked(annotation: type, stored: object, message: str) -> None:
    store = kvs.FakeStore({"shop/secrets": stored})
    for key, kind in ("shop/secrets", annotation), ("shop", dict[str, annotation]):
        with pytest.raises(kvs.InvalidConfigError) as failure:
            store.bind(key, kind)
        assert str(failure.value).startswith(f"the configuration is invalid: shop/secrets{message}")


def test_a_check_above_secrets_quotes_only_the_other_names() -> None:
    @dataclass
    class Shop:
        routes: dict[str, int]
        secrets: dict[str, int]

        def __post_init__(self) -> None:
            raise ValueError(f"{list(self.routes)} and {list(self.secrets)}")

    store = kvs.FakeStore({"routes/cart": 1, "secrets": kvs.Blob(b'{"hunter2": 1}', "text/plain")})
    with pytest.raises(kvs.InvalidConfigError, match=r"the root fails its check: ValueError: \['cart'] and \['\*']"):
        store.bind("", Shop)
