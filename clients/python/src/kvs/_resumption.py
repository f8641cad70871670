"""Decides when the copies of a client resume in a forked process."""

from collections.abc import Callable
from functools import partial
from typing import Literal, get_args

from ._errors import log
from ._fork import guard
from ._io import ClosedError, Io, Job

ResumeAfterFork = Literal["always", "on-use"]

# A daemon closes all descriptors right after its fork, so no thread may open files or sockets at that moment.
_QUIET_SECONDS = 0.3
_ADVICE = (
    "on_change also runs in this forked process, which has not used the client; create the client with "
    'resume_after_fork="on-use" to prevent that, or with "always" to accept it'
)


class Resumption:
    def __init__(self, choice: ResumeAfterFork | None = None) -> None:
        if choice not in (None, *get_args(ResumeAfterFork)):
            raise ValueError(f'resume_after_fork must be "always" or "on-use", not {choice!r}')
        self._choice = choice
        # The readers of the copies, from a fork until the first use of the client.
        self._readers: list[tuple[Io, Job]] = []

    def schedule(self, io: Io, reader: Job) -> Callable[[], None] | None:
        """Returns the result for `Member.after_fork`. The reader may be started twice."""
        self._readers.append((io, reader))
        return None if self._choice == "on-use" else partial(io.spawn, partial(_run_later, io, reader))

    def note_use(self) -> None:
        """Starts all readers at once. Even scheduled ones need that under eventlet, whose server discards them."""
        lock = guard()
        if self._readers:
            with lock:
                readers, self._readers = self._readers, []
            for io, reader in readers:
                io.spawn(reader)

    def note_callback(self) -> None:
        """Warns once, since an application may not expect a callback in a process that has not used the client."""
        if self._readers and not self._choice:
            self._choice = "always"
            log.getChild("fork").warning(_ADVICE)


async def _run_later(io: Io, job: Job) -> None:
    try:
        await io.sleep(_QUIET_SECONDS)
    except ClosedError:
        return
    await job()
