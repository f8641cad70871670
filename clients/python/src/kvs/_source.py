"""`live` and `bind`, which clients and fake stores share."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from functools import partial
from inspect import iscoroutinefunction
from types import UnionType
from typing import Any, TypedDict, Unpack, overload

from ._bound import AsyncBound, Binding, Bound
from ._copy import CANNOT_AWAIT, Copy
from ._io import Io, run
from ._live import AsyncLive, Live, NamedCopy
from ._request import check_names
from ._setting import File


class BindOptions[T](TypedDict, total=False):
    defaults: object
    """A document or an instance of the type. It lies beneath the store's values, and allows a start without a node."""
    cache_file: File | None
    """Keeps the last valid content, which is used if no node delivers the present one within three seconds."""
    on_change: Callable[[T], object] | None
    """Gets each new value. Calls run one at a time, and skip values that were replaced meanwhile."""


class _Origin(ABC):
    @abstractmethod
    def _new_io(self) -> Io: ...

    @abstractmethod
    async def _start(self, copy: Copy) -> None: ...

    async def _start_binding(self, key: str, annotation: object, options: BindOptions[Any]) -> Binding:
        check_names(options, BindOptions)
        binding = Binding(self._new_io(), key, options.get("cache_file"), annotation, options.get("defaults"))
        if on_change := options.get("on_change"):
            # The callback must go on even if the application keeps neither the client nor the result.
            binding.on_change, binding.owner = on_change, self
        await self._start(binding)
        return binding


class Source(_Origin):
    """A `Client` or a `FakeStore`."""

    @overload
    def bind[T](self, key: str, type: type[T], **options: Unpack[BindOptions[T]]) -> Bound[T]: ...
    @overload
    def bind(self, key: str, type: UnionType | None = None, **options: Unpack[BindOptions[Any]]) -> Bound[Any]: ...
    def bind(self, key: str, type: object = None, **options: Unpack[BindOptions[Any]]) -> Bound[Any]:
        """Converts a key and all keys below it to one value, and keeps that current until it or the client is closed.

        `type` is a dataclass, a `TypedDict`, a pydantic model, or an annotation that is made of those and of built-in
        types. Without it, the value is the plain document. An invalid change keeps the last valid value.
        """
        if iscoroutinefunction(options.get("on_change")):
            raise TypeError(CANNOT_AWAIT)
        return Bound(run(self._start_binding(key, type, options)), self)

    def live(
        self,
        prefix: str,
        *,
        cache_file: File | None = None,
        on_change: Callable[[Live, list[str]], object] | None = None,
        defaults: Mapping[str, Any] | None = None,
    ) -> Live:
        """Loads the values below a prefix, and keeps them current until the copy or the client is closed.

        `cache_file` keeps the content, and is used if no node delivers that within three seconds at the start. So are
        `defaults`, which stand for missing names. `on_change` gets the copy and the names that have changed, in another
        thread. For its own reads, the copy stands still until it returns.
        """
        if iscoroutinefunction(on_change):
            raise TypeError(CANNOT_AWAIT)
        live = Live(copy := NamedCopy(self._new_io(), prefix, cache_file, defaults), self)
        copy.on_change = partial(on_change, live) if on_change else None
        run(self._start(copy))
        return live


class AsyncSource(_Origin):
    """An `AsyncClient` or an `AsyncFakeStore`. Its callbacks run in the event loop, and can be coroutine functions."""

    @overload
    async def bind[T](self, key: str, type: type[T], **options: Unpack[BindOptions[T]]) -> AsyncBound[T]: ...
    @overload
    async def bind(
        self, key: str, type: UnionType | None = None, **options: Unpack[BindOptions[Any]]
    ) -> AsyncBound[Any]: ...
    async def bind(self, key: str, type: object = None, **options: Unpack[BindOptions[Any]]) -> AsyncBound[Any]:
        """Converts a key and all keys below it to one value, and keeps that current."""
        return AsyncBound(await self._start_binding(key, type, options), self)

    async def live(
        self,
        prefix: str,
        *,
        cache_file: File | None = None,
        on_change: Callable[[AsyncLive, list[str]], object] | None = None,
        defaults: Mapping[str, Any] | None = None,
    ) -> AsyncLive:
        """Loads the values below a prefix, and keeps them current."""
        live = AsyncLive(copy := NamedCopy(self._new_io(), prefix, cache_file, defaults), self)
        copy.on_change = partial(on_change, live) if on_change else None
        await self._start(copy)
        return live
