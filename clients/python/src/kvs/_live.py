"""A local copy of a prefix, and the task that keeps it current."""

import asyncio
import inspect
import math
from collections.abc import Callable, ItemsView, Iterator, Mapping, ValuesView
from contextlib import aclosing
from copy import deepcopy
from pathlib import Path
from time import monotonic
from typing import Any

from . import _cache
from ._content import Content
from ._errors import KvsError, UnavailableError
from ._retry import Remedy, remedy_for
from ._setting import File
from ._stream import CUT_OFF, Stream, Update
from ._transport import FIRST_PATIENCE, Transport, log


class Follower:
    def __init__(self, transport: Transport, prefix: str, cache_file: File | None, running: set["Follower"]) -> None:
        self.content, self._stream = Content(prefix), Stream(transport, prefix, "start")
        self.error: KvsError | None = None
        self.on_change: Callable[[list[str]], object] | None = None
        self._file, self._timeout, self._running = Path(cache_file) if cache_file else None, transport.timeout, running
        self._tidied_at, self._is_in_use = -math.inf, False
        self._logged_code = ""

    async def start(self) -> None:
        saved, remark = None, ""
        try:
            saved = await asyncio.to_thread(_cache.load, self._file, self.content.prefix) if self._file else None
        except KvsError as error:
            log.warning("%s", error)
            remark = f"; {error}"
        if saved:
            self.content.restore(*saved)
        self.spawn()
        try:
            await asyncio.wait([self._started], timeout=min(self._timeout, FIRST_PATIENCE if saved else math.inf))
            if self._started.done() and (refusal := self._started.result()):
                raise refusal
            if not saved and not self.content.is_loaded:
                cause = self.error or KvsError("no response")
                raise UnavailableError(f"no node could serve the request: {cause}{remark}", cause.code, cause.status)
        except BaseException:
            await self.close()
            raise
        self._is_in_use = True

    def spawn(self) -> None:
        self._started: asyncio.Future[KvsError | None] = asyncio.Future()
        self._saving: asyncio.Task[None] | None = None
        self.task = asyncio.create_task(self._run())
        self._running.add(self)

    async def close(self) -> None:
        self._running.discard(self)
        # httpx can swallow a cancellation that coincides with the end of a connection attempt.
        while self.task.cancel():
            await asyncio.wait([self.task], timeout=0.1)
        self.error = KvsError("the copy is closed")
        await self._save()

    async def _run(self) -> None:
        while True:
            self._stream.cursor = "start"
            self.content.start_loading()
            async with aclosing(self._stream.follow()) as updates:
                async for update in updates:
                    await self._step(update)
                    if not self.error and monotonic() > self.content.reload_at:
                        break

    async def _step(self, update: Update | KvsError) -> None:
        was_loaded, was_healthy, names = self.content.is_loaded, not self.error, set[str]()
        if isinstance(update, KvsError):
            self.error = update
        else:
            names = self.content.apply(update, self._stream.cut_off_at)
            self.error = None if self._stream.cut_off_at is None else KvsError(CUT_OFF)
        refusal = self.error if self.error and remedy_for(self.error) == Remedy.GIVE_UP else None
        if self.error and (was_healthy or (refusal and refusal.code != self._logged_code)):
            self._logged_code = self.error.code
            log.warning("the live copy of %r is not current: %s", self.content.prefix, self.error)
        if is_tidying := monotonic() - self._tidied_at > 1 or self.content.is_loaded != was_loaded:
            names, self._tidied_at = names | self.content.drop_expired(), monotonic()
        if names and self.on_change and (was_loaded or self._is_in_use):
            try:
                if inspect.isawaitable(result := self.on_change(sorted(names))):
                    await result
            except Exception:
                log.exception("on_change has failed")
        if is_tidying:
            await self._save()
        if not self._started.done() and (self.content.is_loaded or refusal):
            self._started.set_result(refusal)

    async def _save(self) -> None:
        # A thread cannot be cancelled, and must not overwrite a later file.
        if self._saving:
            await asyncio.shield(self._saving)
        if self._file and self.content.is_unsaved:
            self.content.is_unsaved = False
            state = self.content.prefix, list(self.content.entries.values()), monotonic() - self.content.current_at
            self._saving = asyncio.create_task(asyncio.to_thread(_cache.save, self._file, *state))
            await asyncio.shield(self._saving)


class View(Mapping[str, Any]):
    def __init__(self, follower: Callable[[], Follower]) -> None:
        self._follower = follower

    @property
    def age(self) -> float:
        """The seconds since the copy was last known to be current. Up to two are normal."""
        return max(0, monotonic() - self._follower().content.current_at)

    @property
    def error(self) -> KvsError | None:
        """Why the copy is not current."""
        return self._follower().error

    def snapshot(self) -> dict[str, Any]:
        """All values at one moment."""
        return {name: deepcopy(entry.value) for name, entry in self._follower().content.entries.copy().items()}

    def items(self) -> ItemsView[str, Any]:
        return self.snapshot().items()

    def values(self) -> ValuesView[Any]:
        return self.snapshot().values()

    def __getitem__(self, name: str) -> Any:
        return deepcopy(self._follower().content.entries[name].value)

    def __iter__(self) -> Iterator[str]:
        return iter(self._follower().content.entries.copy())

    def __len__(self) -> int:
        return len(self._follower().content.entries)


class AsyncLive(View):
    """The values below a prefix, by their names without the prefix. Each read returns a copy of the value."""

    async def aclose(self) -> None:
        """Stops the updates, and waits until the cache file is written."""
        await self._follower().close()
