"""Background work that must not delay the reader of a stream."""

from collections.abc import Callable
from contextvars import ContextVar
from functools import partial

from ._errors import log
from ._fork import guard
from ._io import ClosedError, Io, Job

_own_turn: ContextVar[object] = ContextVar("kvs_turn", default=None)


class Worker:
    """Repeats a job for as long as it is due, never twice at a time. It has a thread or task only meanwhile."""

    def __init__(self, is_due: Callable[[], object], job: Job) -> None:
        self._is_due, self._job = is_due, job
        self._turn: object = None

    def poke(self, io: Io) -> None:
        with guard():
            if self._turn or io.is_cancelled or not self._is_due():
                return
            turn = self._turn = object()
        try:
            io.spawn(partial(self._work, io, turn))
        except BaseException:
            self._turn = None
            raise

    def after_fork(self) -> bool:
        """Returns whether the fork has interrupted the job. A job that has itself forked goes on."""
        if self._turn is None or self._turn is _own_turn.get():
            return False
        self._turn = None
        return True

    async def _work(self, io: Io, turn: object) -> None:
        _own_turn.set(turn)
        try:
            while self._goes_on(io, turn):
                await self._job()
        except ClosedError:
            pass
        except (Exception, SystemExit) as error:
            log.exception("a background job of a live copy has failed")
            if isinstance(error, SystemExit):
                raise
        finally:
            with guard():
                if self._turn is turn:
                    self._turn = None

    def _goes_on(self, io: Io, turn: object) -> bool:
        with guard():
            if self._turn is turn and (io.is_cancelled or not self._is_due()):
                self._turn = None
            return self._turn is turn
