"""The client for asyncio."""

import builtins
from collections.abc import AsyncGenerator, Callable, Sequence
from functools import partial
from typing import Any, Self, Unpack

from . import _batch
from ._live import AsyncLive, Follower
from ._request import Copies, PutOptions, Request, WriteOptions, key_path, present, write
from ._setting import File
from ._settings import Servers, Settings
from ._stream import Stream, Watch
from ._transport import Transport
from ._values import Blob, Change, Child, Entry, Revision, Version, encode, to_entry


class AsyncClient:
    """A client of one cluster, for one event loop. It has the settings and methods of `Client`."""

    def __init__(self, servers: Servers = None, **settings: Unpack[Settings]) -> None:
        self._transport = Transport(servers, settings)
        self._followers: set[Follower] = set()

    async def get(self, key: str, *, revision: str | None = None) -> Entry:
        """Reads a key, or a version from its history."""
        return to_entry(key, await self._transport.call(Request("GET", key_path(key), present(revision=revision))))

    async def put(self, key: str, value: object, **options: Unpack[PutOptions]) -> Version:
        """Writes a key."""
        written = await self._transport.call(write("PUT", key, encode(value), options))
        return Version(written["uuid"], written["timestamp"])

    async def patch(self, key: str, patch: object, **options: Unpack[WriteOptions]) -> Version:
        """Changes members of a JSON value."""
        body = Blob(encode(patch).data, "application/merge-patch+json")
        written = await self._transport.call(write("PATCH", key, body, options))
        return Version(written["uuid"], written["timestamp"])

    async def delete(self, key: str, **options: Unpack[WriteOptions]) -> None:
        """Deletes a key."""
        await self._transport.call(write("DELETE", key, None, options))

    async def list(self, prefix: str = "") -> AsyncGenerator[Child, None]:
        """Yields the direct children of a prefix."""
        async for item in self._pages(prefix, "/_ls"):
            yield Child(item["name"], item["key"], item["value"], item["children"])

    async def tree(self, prefix: str = "") -> AsyncGenerator[Entry, None]:
        """Yields all values below a prefix."""
        async for item in self._pages(prefix, "/_tree"):
            yield to_entry(item["key"], item)

    async def history(self, key: str) -> AsyncGenerator[Revision, None]:
        """Yields the versions of a key, the newest first."""
        async for item in self._pages(key, "/_history"):
            yield Revision(item["uuid"], item["timestamp"], item["op"], item["current"])

    async def batch(self, operations: Sequence[_batch.Operation], **copies: Unpack[Copies]) -> Sequence[_batch.Result]:
        """Executes up to 1,000 operations, and returns the result or the error of each."""
        response = await self._transport.call(_batch.request(operations, copies))
        return [_batch.result(*pair) for pair in zip(operations, response["items"], strict=True)]

    async def watch(self, prefix: str = "", *, after: str = "now") -> AsyncGenerator[Change, None]:
        """Returns the changes at and below a prefix: `async for change in await client.watch("shop")`."""
        # "Now" is the time of this call, and not that of the first iteration.
        now = await self._transport.call(Request("GET", key_path(prefix, "/_changes"), {"after": "now"}))
        return Watch(Stream(self._transport, prefix, now["cursor"] if after in ("now", "") else after).changes())

    async def live(
        self,
        prefix: str,
        *,
        cache_file: File | None = None,
        on_change: Callable[[AsyncLive, builtins.list[str]], object] | None = None,
    ) -> AsyncLive:
        """Loads the values below a prefix, and keeps them current. `on_change` can be a coroutine function."""
        follower = Follower(self._transport, prefix, cache_file, self._followers)
        live = AsyncLive(lambda: follower)
        follower.on_change = partial(on_change, live) if on_change else None
        await follower.start()
        return live

    async def aclose(self) -> None:
        """Closes the live copies and the connections."""
        for follower in self._followers.copy():
            await follower.close()
        await self._transport.pools.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _pages(self, key: str, route: str) -> AsyncGenerator[dict[str, Any], None]:
        after = None
        while True:
            page = await self._transport.call(Request("GET", key_path(key, route), present(after=after)))
            for item in page["items"]:
                yield item
            if not (after := page["next"]):
                return
