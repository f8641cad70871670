"""The synchronous client, which runs an `AsyncClient` in a thread."""

import asyncio
import builtins
import os
import threading
import weakref
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterator, Sequence
from typing import Any, Self, TypeVar, Unpack

from ._async_client import AsyncClient
from ._batch import Operation, Result
from ._live import Follower, View
from ._loop import Loop
from ._request import Copies, PutOptions, WriteOptions
from ._setting import File
from ._settings import Servers, Settings
from ._values import Change, Child, Entry, Revision, Version

T = TypeVar("T")

# What a forked process shares with its parent. Finalizers would close the connections of the parent.
_inherited: list[object] = []


class Live(View):
    """The values below a prefix, by their names without the prefix. Each read returns a copy of the value."""

    def __init__(self, follower: Follower, loop: Callable[[], Loop]) -> None:
        def running() -> Follower:
            loop()  # This restarts the copy in a forked process.
            return follower

        super().__init__(running)
        self._loop = loop

    def close(self) -> None:
        """Stops the updates, and waits until the cache file is written."""
        if not self._loop().is_closed:
            self._loop().run(self._follower().close())


class Client:
    """A client of one cluster. Threads can share it, and it keeps working after a fork.

    `servers` are addresses such as "db1:8080" or "https://db1" (KVS_SERVER). An omitted setting is taken from its
    environment variable, or else from the files url, token and ca.crt in KVS_SECRET_DIR (default: /var/run/kvs), or
    else from KVS_SECRET_URL, KVS_SECRET_TOKEN and KVS_SECRET_CA. All files are read again before each attempt.
    """

    def __init__(self, servers: Servers = None, **settings: Unpack[Settings]) -> None:
        self._async = AsyncClient(servers, **settings)
        self._loop, self._forking = Loop(), threading.Lock()
        weakref.finalize(self, self._loop.close).atexit = False

    def get(self, key: str, *, revision: str | None = None) -> Entry:
        """Reads a key, or a version from its history. Raises `NotFoundError` if there is no value."""
        return self._run(self._async.get(key, revision=revision))

    def put(self, key: str, value: object, **options: Unpack[PutOptions]) -> Version:
        """Writes a key. A `Blob` or `bytes` is stored as bytes, and any other value as JSON."""
        return self._run(self._async.put(key, value, **options))

    def patch(self, key: str, patch: object, **options: Unpack[WriteOptions]) -> Version:
        """Changes members of a JSON value by a merge patch (RFC 7396), in which None removes a member."""
        return self._run(self._async.patch(key, patch, **options))

    def delete(self, key: str, **options: Unpack[WriteOptions]) -> None:
        """Deletes a key. Raises `NotFoundError` if it has no value."""
        self._run(self._async.delete(key, **options))

    def list(self, prefix: str = "") -> Iterator[Child]:
        """Yields the direct children of a prefix in order. The empty prefix is the root."""
        return self._iterate(self._async.list(prefix))

    def tree(self, prefix: str = "") -> Iterator[Entry]:
        """Yields all values below a prefix in the order of their keys."""
        return self._iterate(self._async.tree(prefix))

    def history(self, key: str) -> Iterator[Revision]:
        """Yields the versions of a key, the newest first."""
        return self._iterate(self._async.history(key))

    def batch(self, operations: Sequence[Operation], **copies: Unpack[Copies]) -> Sequence[Result]:
        """Executes up to 1,000 operations, the writes first. It is no transaction: each has a result or an error."""
        return self._run(self._async.batch(operations, **copies))

    def watch(self, prefix: str = "", *, after: str = "now") -> Iterator[Change]:
        """Yields the changes at and below a prefix after "now", "start" or the cursor of a change.

        It reconnects for as long as it takes, and fails only if it is refused, for example for a revoked token.
        """
        return self._iterate(self._run(self._async.watch(prefix, after=after)))

    def live(
        self,
        prefix: str,
        *,
        cache_file: File | None = None,
        on_change: Callable[[Live, builtins.list[str]], object] | None = None,
    ) -> Live:
        """Loads the values below a prefix, and keeps them current until the copy or the client is closed.

        `cache_file` keeps the content, and is used if no node delivers that within three seconds at the start.
        `on_change` gets the copy and the names that have changed, in another thread. The copy waits for it.
        """
        follower = Follower(self._async._transport, prefix, cache_file, self._async._followers)
        live = Live(follower, self._own_loop)
        follower.on_change = (lambda names: asyncio.to_thread(on_change, live, names)) if on_change else None
        self._run(follower.start())
        return live

    def close(self) -> None:
        """Closes the live copies and the connections."""
        if not self._loop.is_closed:
            self._run(self._async.aclose())
            self._loop.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        return self._own_loop().run(coroutine)

    def _iterate(self, items: AsyncGenerator[T, None]) -> Iterator[T]:
        async def step() -> T | None:
            return await anext(items, None)

        while (item := self._run(step())) is not None:
            yield item

    def _own_loop(self) -> Loop:
        """Threads do not survive a fork, with which servers such as Gunicorn start their workers."""
        if self._loop.pid != os.getpid() and not self._loop.is_closed:
            with self._forking:
                if self._loop.pid != os.getpid():
                    transport, followers, loop = self._async._transport, list(self._async._followers), Loop()
                    _inherited.append((self._loop, transport.pools, [follower.task for follower in followers]))
                    transport.pools = transport.new_pools()
                    for follower in followers:
                        loop.soon(follower.spawn)
                    self._loop = loop
        return self._loop
