"""Uses the names that the manual shows only in tables or prose, so that mypy keeps accepting them. Nothing runs this.

A released name leaves this file only with an upgrade step in the changelog, which scripts/manual-names checks.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

import kvs

ERRORS: list[type[kvs.KvsError]] = [
    kvs.NotFoundError,
    kvs.ConditionFailedError,
    kvs.UnauthenticatedError,
    kvs.ForbiddenError,
    kvs.UnavailableError,
    kvs.OutcomeUnknownError,
    kvs.UnacknowledgedError,
    kvs.InvalidConfigError,
]
CLOSED: type[RuntimeError] = kvs.ClosedError


@dataclass
class Database:
    host: str


@contextmanager
def hook(attempt: kvs.Attempt) -> Iterator[None]:
    attempt.headers["traceparent"] = attempt.method + attempt.url
    yield
    print(attempt.status)


def connect() -> None:
    kvs.Client(["https://db1"], token_file="token", ca="ca.pem", timeout=10, request_hook=hook).close()
    kvs.Client(resume_after_fork="always")
    kvs.Client(resume_after_fork="on-use")


def bind(client: kvs.Client) -> list[kvs.Source]:
    config = client.bind("shop/db", Database, on_change=print, defaults={"host": "db1"}, cache_file="db.json")
    config.refuse(config.value)
    print(config.age, config.error)
    config.close()
    live = client.live("services")
    live.refuse(live.snapshot())
    _services: Mapping[str, object] = live

    store = kvs.FakeStore({"shop/db/host": "db1"})
    store.put("shop/db/host", "db2")
    store.update({"shop/db/host": "db3"})
    store.delete("shop/db/host")
    return [client, store]


def read_and_write(client: kvs.Client) -> None:
    entry = client.get("a")
    print(entry.decode(), entry.decode(Database).host, entry.value, client.get("a", revision=entry.uuid))
    print(*client.tree("shop"), *client.list("shop"), *client.history("a"))
    client.put("a", 1, ttl=60, acks=2, if_match=entry.uuid)
    client.put("logo", kvs.Blob(b"", "image/png"), if_absent=True)
    client.patch("b", {"on": True})
    client.delete("a")
    client.batch([kvs.Put("a", 1), kvs.Get("b"), kvs.Delete("c")])
    client.atomic_batch([kvs.Put("a", 1), kvs.Delete("b")])
    changes = client.watch("shop", after="start")
    print(next(changes).op == "reset", next(changes).op == "caught-up")
    changes.close()


async def close(client: kvs.AsyncClient) -> list[kvs.AsyncSource]:
    config, changes = await client.bind("shop/db", Database), await client.watch("shop")
    config.refuse(config.value)
    await config.aclose()
    await changes.aclose()
    await client.aclose()
    return [client, kvs.AsyncFakeStore({"shop/db/host": "db1"})]
