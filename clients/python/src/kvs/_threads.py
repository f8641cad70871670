"""Threads and blocking calls, which gevent may patch before or after the library has started threads of its own."""

import _thread
import contextlib
import select
import socket
import threading
from collections.abc import Callable
from functools import partial
from types import BuiltinFunctionType
from typing import Any, NamedTuple


class Calls(NamedTuple):
    start_new_thread: Callable[[Callable[[], object], tuple[()]], object]
    allocate_lock: Callable[[], _thread.LockType]
    getaddrinfo: Callable[..., Any]
    select: Callable[..., Any]
    poll: Callable[[], Any] | None


def _present_calls() -> Calls:
    poll = getattr(select, "poll", None)
    return Calls(_thread.start_new_thread, _thread.allocate_lock, socket.getaddrinfo, select.select, poll)


_CALLS_AT_IMPORT, _own = _present_calls(), threading.local()


def calls() -> Calls:
    """The library's threads from before a patch keep the original functions, and so do the threads that they start.

    They would otherwise each need a hub of gevent, and creating the first hubs in several threads at once can deadlock.
    """
    return _CALLS_AT_IMPORT if hasattr(_own, "is_native") else _present_calls()


def has_green_threads() -> bool:
    return not isinstance(_thread.start_new_thread, BuiltinFunctionType)


def start_thread(function: Callable[[], object]) -> threading.Thread | None:
    if not has_green_threads():
        thread = _Thread(target=_run_natively, args=[function], name="kvs", daemon=True)
        thread.start()
        return thread
    # `Thread.start` would run other greenlets, which is unsafe until gevent has finished a fork.
    calls().start_new_thread(partial(_run_natively, function) if hasattr(_own, "is_native") else function, ())
    return None


def _run_natively(function: Callable[[], object]) -> None:
    _own.is_native = True
    function()


class _Thread(threading.Thread):
    def _delete(self) -> None:
        # A patch changes the identifier under which a running thread looks itself up at its end.
        with contextlib.suppress(KeyError):
            super()._delete()  # type: ignore[misc]
