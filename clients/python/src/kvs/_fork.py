"""The lock for state that threads share, and what happens to that state in a forked process."""

import os
import sys
from _thread import RLock
from collections.abc import Callable
from typing import Any, Protocol
from weakref import WeakSet


class Member(Protocol):
    def after_fork(self) -> Callable[[], None] | None:
        """Lets go of what belongs to the parent. It may return a function that starts threads, outside the lock."""


_members: WeakSet[Member] = WeakSet()
_pid, _lock = os.getpid(), RLock()
_next_locks: dict[int, RLock] = {}


def guard() -> RLock:
    """The lock of this process. Its holder must not wait, log or call the application.

    It is reentrant for finalizers and signal handlers, and is a lock of the system even under gevent, where threads
    that began before the monkey patch run beside greenlets.
    """
    # A server may fork without running Python's hooks.
    if _pid != os.getpid():
        _resume()
    # At the very end, a daemon thread may have been stopped while it held the lock.
    return RLock() if sys.is_finalizing() else _lock


def register(member: Member) -> None:
    with guard():
        _members.add(member)


def _resume() -> None:
    global _pid, _lock
    pid = os.getpid()
    with (lock := _next_locks.setdefault(pid, RLock())):
        if _pid == pid:
            return
        _lock, _pid = lock, pid
        _next_locks.clear()
        starts = [member.after_fork() for member in list(_members)]
    for start in filter(None, starts):
        start()


def _hook_into_uwsgi(uwsgi: Any) -> None:
    """uWSGI calls only this function after a fork, unless it is told to run Python's hooks."""
    earlier = getattr(uwsgi, "post_fork_hook", lambda: None)
    uwsgi.post_fork_hook = lambda: (guard(), earlier())


if "uwsgi" in sys.modules:
    _hook_into_uwsgi(sys.modules["uwsgi"])
if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=lambda: guard().acquire(), after_in_parent=lambda: guard().release(), after_in_child=_resume
    )
