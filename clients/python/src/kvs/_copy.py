"""What `live` and `bind` have in common, wherever their content comes from."""

import inspect
import logging
import math
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from time import monotonic
from typing import ClassVar

from ._cache import Cache, State
from ._content import Content
from ._errors import KvsError, log
from ._fork import guard
from ._io import ClosedError, Io, run
from ._pace import paced
from ._request import prefix_of
from ._resumption import Resumption
from ._secrets import shown_key
from ._setting import File
from ._worker import Worker

# So long, the first reads in a forked process wait for the copy to be current again.
_RESUMPTION_SECONDS = 1
# A copy that is older, in seconds, may be the one that lags, and so repairs no cache file.
_MAX_AGE = 3
# A callback that takes longer is logged, once a change waits for it.
_SLOW_CALLBACK_SECONDS = 10
CANNOT_AWAIT = "on_change is asynchronous, but only an AsyncClient or an AsyncFakeStore awaits it"
CACHE_FILE, DEFAULTS = "its cache file", "its defaults"


class Copy(ABC):
    is_strict: ClassVar[bool]
    """Whether the start fails if the token's scopes do not reach the prefix."""

    def __init__(self, io: Io, prefix: str, cache_file: File | None) -> None:
        self.io, self.content = io, Content(prefix := prefix_of(prefix))
        self.cache = Cache(Path(cache_file), prefix, self._saved_version, self._saved_state) if cache_file else None
        self.is_restored = self.is_in_use = False
        # Why the content is not current, and why the fallbacks cannot replace it at the start.
        self.outage: KvsError | None = None
        self.remarks: dict[str, str] = {}
        self._logged_kinds: set[str] = set()
        self._reconnection: tuple[KvsError, float] | None = None
        self.resumption = Resumption()
        # When the running callback becomes a reason for a warning.
        self._call_overdue_at = math.inf
        # The edition that the application has refused, and whether the last callback has failed.
        self._refused: object = None
        self._has_call_failed = False
        self._saver = Worker(lambda: self.cache and self.cache.is_due(), self._save)
        self._checker = Worker(lambda: self.cache and self.cache.needs_check() and self._is_current(), self._check)

    @abstractmethod
    async def begin(self) -> bool:
        """Returns whether the store's content or a fallback is enough to start."""

    @abstractmethod
    def _saved_version(self) -> int: ...

    @abstractmethod
    def _saved_state(self) -> State: ...

    @abstractmethod
    def _has_waiting_call(self) -> bool:
        """Whether there is a change that the running callback has not got."""

    @abstractmethod
    def _edition(self) -> object:
        """The same object until the application gets other values."""

    @abstractmethod
    def is_busy(self) -> bool:
        """Whether a change is still on its way to the application, or a callback is running."""

    def is_refused(self) -> bool:
        return self._has_call_failed or self._refused is self._edition()

    def error(self) -> KvsError | None:
        return self.lag()

    def lag(self) -> KvsError | None:
        """Why the application may lack changes of the store, whether they are valid or not."""
        return self.outage

    def fallback(self) -> str | None:
        """What the application has instead of the store's content."""
        return None if self.content.is_loaded else CACHE_FILE if self.is_restored else DEFAULTS

    def current_at(self) -> float:
        return self.content.current_at

    async def restore(self) -> None:
        try:
            if self.cache and (saved := await self.io.offload(self.cache.load)):
                self.content.restore(*saved)
                self.is_restored = True
        except KvsError as error:
            log.warning("%s", error)
            self.remarks["cache"] = str(error)

    def advance(self) -> None:
        """Starts the background work that the content now calls for."""
        self.io.notify()
        if self.is_in_use:
            self._saver.poke(self.io)
            self._checker.poke(self.io)
        with guard():
            if is_overdue := monotonic() > self._call_overdue_at and self._has_waiting_call():
                self._call_overdue_at = math.inf
            disappeared, self.content.disappeared = self.content.disappeared, []
        for names in disappeared:
            self._log_disappearance(names)
        if is_overdue:
            log.warning("on_change of %r has not returned, so later changes wait for their call", self.content.prefix)

    def report(self, error: KvsError, kind: str = "", unless: Callable[[], object] = lambda: False) -> None:
        """Logs the beginning of an outage, and each new `kind` of error during it."""
        with guard():
            if self.io.is_cancelled or unless():
                return
            is_new = not self._logged_kinds or (kind and kind not in self._logged_kinds)
            self.outage = error
            self._logged_kinds.add(kind)
        if is_new:
            log.warning("the live copy of %r is not current: %s", self.content.prefix, error)

    def recover(self) -> bool:
        """Returns whether that ends an outage which was logged."""
        with guard():
            if self.io.is_cancelled:
                return False
            was_logged, self.outage, self._logged_kinds = bool(self._logged_kinds), None, set()
        return was_logged

    def log_start(self) -> None:
        with guard():
            prefix, fallback, count = self.content.prefix, self.fallback(), len(self.content.entries)
        if fallback:
            log.warning("the live copy of %r starts with %s", prefix, fallback)
        else:
            log.info("the live copy of %r uses %d keys from the store", prefix, count)

    def refuse(self, edition: object) -> None:
        with guard():
            if edition is not self._edition() or edition is self._refused:
                return
            self._refused = edition
        log.warning("the application refuses the present values of %r", self.content.prefix)

    def stop(self, cause: str = "", level: int = logging.WARNING) -> None:
        """Ends the updates without waiting. Only an explicit close has no cause, and is not logged."""
        with guard():
            if self.io.is_cancelled:
                return
            self.outage, self.io.is_cancelled = KvsError(f"the copy is closed{cause and ', since '}{cause}"), True
        self.io.cancel()
        if cause:
            log.log(level, "the live copy of %r has stopped, since %s", self.content.prefix, cause)

    async def finish(self) -> None:
        await self.flush()
        await self.io.join()

    async def flush(self) -> None:
        if self.cache and self.cache.is_due():
            await self.io.offload(self.cache.flush)

    async def close(self) -> None:
        self.stop()
        await self.finish()

    def after_fork(self) -> None:
        """Prepares a copy that will resume in this process."""
        inherited, self.io = self.io, type(self.io)(self.io.context)
        inherited.is_cancelled = True
        self._call_overdue_at = math.inf
        self._saver.after_fork()
        self._checker.after_fork()
        if self.cache:
            self.cache.after_fork()
        if self._reconnection or not self.outage:
            self.outage = KvsError("the copy is reconnecting after a fork")
            self._reconnection = self.outage, math.inf

    def await_resumption(self) -> None:
        self.resumption.note_use()
        if reconnection := self._reconnection:
            reconnecting, deadline = reconnection[0], min(reconnection[1], monotonic() + _RESUMPTION_SECONDS)
            self._reconnection = reconnecting, deadline
            with suppress(ClosedError):
                run(self.io.until(lambda: self.lag() is not reconnecting, deadline))
            self._reconnection = None

    async def _call(self, callback: Callable[[], object]) -> None:
        self.resumption.note_callback()
        self._call_overdue_at = monotonic() + _SLOW_CALLBACK_SECONDS
        has_failed = True
        try:
            if not inspect.isawaitable(result := callback()):
                has_failed = False
            elif self.io.is_blocking:
                log.error(CANNOT_AWAIT)
                if inspect.iscoroutine(result):
                    result.close()
            else:
                await result
                has_failed = False
        except Exception:
            log.exception("on_change has failed")
        finally:
            self._call_overdue_at, self._has_call_failed = math.inf, has_failed

    def _log_disappearance(self, names: list[str]) -> None:
        prefix, more = self.content.prefix, f" with {len(names) - 1} more" if len(names) > 1 else ""
        causes = "it was deleted, or this user may no longer read it"
        log.warning("the key %r has disappeared from %r%s; %s", shown_key(prefix, min(names)), prefix, more, causes)

    def _is_current(self) -> bool:
        return not self.error() and monotonic() - self.current_at() < _MAX_AGE

    async def _check(self) -> None:
        if self.cache:
            await self.io.offload(self.cache.check)
            self._saver.poke(self.io)

    async def _save(self) -> None:
        await self.flush()
        await self.io.sleep(paced(1))


class Handle[C: Copy]:
    """What the application holds of a copy."""

    def __init__(self, copy: C, owner: object) -> None:
        # A client closes its copies when it is collected.
        self._copy, self._owner = copy, owner

    @property
    def age(self) -> float:
        """The seconds since the values were last known to be current. Up to two are normal."""
        self._copy.await_resumption()
        with guard():
            return max(0, monotonic() - self._copy.current_at())

    @property
    def error(self) -> KvsError | None:
        """Why the values are not current."""
        self._copy.await_resumption()
        with guard():
            return self._copy.error()
