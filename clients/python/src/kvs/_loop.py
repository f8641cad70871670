"""Runs coroutines for synchronous callers."""

import asyncio
import contextlib
import os
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeVar

T = TypeVar("T")


class Loop:
    """An event loop in a thread of its own."""

    def __init__(self) -> None:
        self.pid, self.is_closed = os.getpid(), False
        self._loop, self._closing = asyncio.new_event_loop(), asyncio.Event()
        self._loop.set_default_executor(_Threads())
        threading.Thread(target=self._serve, name="kvs", daemon=True).start()

    def run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        if self.is_closed:
            coroutine.close()
            raise RuntimeError("the client is closed")
        future = asyncio.run_coroutine_threadsafe(coroutine, self._loop)
        try:
            return future.result()
        finally:
            future.cancel()  # This ends the request after a KeyboardInterrupt.

    def soon(self, callback: Callable[[], object]) -> None:
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            self._loop.call_soon_threadsafe(callback)

    def close(self) -> None:
        """Cancels the calls of other threads."""
        self.is_closed = True
        self.soon(self._closing.set)

    def _serve(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._closing.wait())


class _Threads(ThreadPoolExecutor):
    """Unlike a pool, this still resolves names and runs callbacks in a program whose main thread has returned."""

    def submit(self, function: Callable[..., T], /, *arguments: Any, **keywords: Any) -> Future[T]:
        def work() -> None:
            try:
                future.set_result(function(*arguments, **keywords))
            except Exception as error:
                future.set_exception(error)

        future: Future[T] = Future()
        future.set_running_or_notify_cancel()
        threading.Thread(target=work, name="kvs", daemon=True).start()
        return future
