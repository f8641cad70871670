"""Shows the requests of a client to tools for tracing and metrics."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field

from ._errors import log


@dataclass
class Attempt:
    """One HTTP request, as `request_hook` gets it. It has neither the token nor the value."""

    method: str
    url: str
    """The URL without its query."""
    headers: dict[str, str] = field(default_factory=dict)
    """The hook can add headers here, such as `traceparent`. Those of the library take precedence."""
    status: int = 0
    """The status of the response, once there is one."""


RequestHook = Callable[[Attempt], AbstractContextManager[object]]


@contextmanager
def observed(hook: RequestHook | None, attempt: Attempt) -> Iterator[Attempt]:
    """The hook can neither raise nor suppress an error, which would hide whether a write was applied."""
    if not hook:
        yield attempt
        return
    stack = ExitStack()
    with _logging_errors():
        stack.enter_context(hook(attempt))
    try:
        yield attempt
    except BaseException as error:
        with _logging_errors():
            stack.__exit__(type(error), error, error.__traceback__)
        raise
    with _logging_errors():
        stack.close()


@contextmanager
def _logging_errors() -> Iterator[None]:
    try:
        yield
    except Exception:
        log.exception("request_hook has failed")
