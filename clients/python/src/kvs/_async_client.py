"""The client for asyncio."""

from collections.abc import AsyncGenerator, Sequence
from typing import Self, Unpack

from . import _batch, _pages
from ._async_io import AsyncIo
from ._copy import Copy
from ._follower import Followers
from ._io import Io
from ._request import Copies, PutOptions, Request, WriteOptions, key_path, present, write
from ._settings import Servers, Settings
from ._source import AsyncSource
from ._transport import Transport
from ._values import Blob, Change, Child, Entry, Revision, Version, encode, to_entry
from ._watch import Changes, Watch


class AsyncClient(AsyncSource):
    """A client of one cluster, for one event loop. It has the settings and methods of `Client`."""

    def __init__(self, servers: Servers = None, **settings: Unpack[Settings]) -> None:
        self._transport = Transport(self._new_io(), servers, settings)
        self._followers = Followers(self._transport)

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

    async def list(self, prefix: str = "") -> AsyncGenerator[Child]:
        """Yields the direct children of a prefix."""
        pages = _pages.children(self._transport, prefix)
        while child := await pages.next():
            yield child

    async def tree(self, prefix: str = "") -> AsyncGenerator[Entry]:
        """Yields all values below a prefix."""
        pages = _pages.tree(self._transport, prefix)
        while entry := await pages.next():
            yield entry

    async def history(self, key: str) -> AsyncGenerator[Revision]:
        """Yields the versions of a key, the newest first."""
        pages = _pages.history(self._transport, key)
        while revision := await pages.next():
            yield revision

    async def batch(self, operations: Sequence[_batch.Operation], **copies: Unpack[Copies]) -> Sequence[_batch.Result]:
        """Executes up to 1,000 operations, and returns the result or the error of each."""
        response = await self._transport.call(_batch.request(operations, copies))
        return [_batch.result(*pair) for pair in zip(operations, response["items"], strict=True)]

    async def atomic_batch(
        self, operations: Sequence[_batch.Put | _batch.Delete], **copies: Unpack[Copies]
    ) -> Sequence[Version | None]:
        """Executes all of up to 1,000 puts and deletes, or none."""
        response = await self._transport.call(_batch.request(operations, copies, atomic=True))
        return [_batch.version(*pair) for pair in zip(operations, response["items"], strict=True)]

    async def watch(self, prefix: str = "", *, after: str = "now") -> AsyncGenerator[Change]:
        """Returns the changes at and below a prefix: `async for change in await client.watch("shop")`."""
        return Watch(await Changes.begin(self._transport, prefix, after))

    async def aclose(self) -> None:
        """Closes the live copies and the connections."""
        for copy in self._followers.stop():
            await copy.finish()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def _new_io(self) -> Io:
        return AsyncIo()

    async def _start(self, copy: Copy) -> None:
        await self._followers.start(copy)
