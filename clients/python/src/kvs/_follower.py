"""Keeps copies current with streams."""

import logging
import math
from collections.abc import Callable
from functools import partial
from random import SystemRandom
from time import monotonic

from ._content import Span
from ._copy import Copy
from ._errors import InvalidConfigError, KvsError, UnavailableError, log
from ._fork import guard, register
from ._io import ClosedError, Io
from ._orders import Orders
from ._pace import paced
from ._position import Position
from ._retry import Remedy, is_misrouted, needs_settings, remedy_for
from ._roll_call import Respondent
from ._stream import CUT_OFF, CaughtUp, Repeated, Reset, Settled, Stream, Update
from ._transport import FIRST_PATIENCE, Transport
from ._values import Change

# A change of permissions causes no events for the keys that it reveals or hides.
# Each pause is a random one between these seconds, so that copies that started together do not reload together.
_RELOAD_INTERVAL = 300, 600
# The seconds until a reload that has a reason. Further reasons in this time need no reload of their own.
_RELOAD_DELAY = paced(1)
# The seconds until the next reload if the node has lacked some of the copy's writes.
_BEHIND_INTERVAL = 60
# So long after a node has regained contact, its first content still has to cover the cache file.
_CATCH_UP_SECONDS = 20
# A reload that is due within so many seconds may change the answer to a roll call.
_IMMINENT_SECONDS = 2
_CATCHING_UP = "the node is catching up after it was cut off"
_STALE = "the node is an edge that is not in sync with its hub"
_LAGGING = "the copy lags behind the node, or may have only a part of a batch"


class Followers:
    """The followers of one client."""

    def __init__(self, transport: Transport) -> None:
        self._transport, self._running = transport, set[Follower]()

    async def start(self, copy: Copy) -> None:
        copy.resumption = self._transport.resumption
        copy.resumption.note_use()
        await copy.restore()
        follower = Follower(self._transport, copy, self._running.discard)
        with guard():
            self._transport.io.check()
            self._running.add(follower)
        try:
            await follower.start()
        except BaseException:
            self._running.discard(follower)
            copy.stop()
            await copy.io.join()
            raise

    def stop(self) -> list[Copy]:
        """Ends all copies and connections of the client without waiting."""
        with guard():
            self._transport.io.cancel()
            copies = [follower.copy for follower in self._running.copy()]
        for copy in copies:
            copy.stop("its client is closed", logging.INFO)
        return copies


class Follower:
    def __init__(self, transport: Transport, copy: Copy, on_end: Callable[[Follower], None]) -> None:
        self.copy, self._content, self._timeout, self._on_end = copy, copy.content, transport.timeout, on_end
        orders = Orders(keeps_all_values=True)
        self._stream = Stream(transport, copy.io, copy.content.prefix, "start", orders, self._preferences)
        self._position = Position(copy.content)
        self._transport, self._respondent = transport, Respondent(transport, copy)
        self._refusal: KvsError | None = None
        self._reload_at, self._reload_cursor = math.inf, ""
        # The names that a reload has listed so far, or None outside of one.
        self._listed: set[str] | None = None
        self._is_caught_up = self._has_settled = self._is_applying = False
        self._distrusts_until = -math.inf
        self._stale = KvsError(_STALE)
        self._begun: Stream | None = None
        register(self)

    async def start(self) -> None:
        copy, began = self.copy, monotonic()
        copy.io.spawn(partial(self._read, copy.io, self._stream))
        for seconds in min(FIRST_PATIENCE, self._timeout), self._timeout:
            await copy.io.until(lambda: self._content.is_loaded or self._refusal, began + seconds)
            if self._refusal and not is_misrouted(self._refusal):
                raise self._refusal
            if await self._begin():
                break
            if self._refusal:
                raise self._refusal
        else:
            cause = copy.outage or KvsError("no response")
            message = "; ".join([f"no node could serve the request: {cause}", *copy.remarks.values()])
            raise UnavailableError(message, cause.code, cause.status)
        copy.report(
            KvsError("no node has delivered the content yet"), unless=lambda: self._content.is_loaded or copy.outage
        )
        copy.log_start()
        await copy.flush()
        copy.is_in_use = True
        copy.advance()

    async def _begin(self) -> bool:
        try:
            return await self.copy.begin()
        except InvalidConfigError as error:
            await self._respondent.report_failed_start(self._stream.url(), error)
            raise

    def after_fork(self) -> Callable[[], None] | None:
        copy = self.copy
        # The sockets must be disowned first, since cancelling shuts down those that are still owned.
        copy.io.after_fork()
        if copy.io.is_cancelled:
            return None
        if not copy.io.is_blocking:
            return partial(copy.stop, "an event loop does not survive a fork", logging.INFO)
        copy.after_fork()
        self._stream = self._stream.successor(copy.io)
        # The child is a new instance, with its own uptime and its own answers.
        self._respondent = Respondent(self._transport, copy)
        if self._is_applying:
            self._start_over()
        return copy.resumption.schedule(copy.io, partial(self._read, copy.io, self._stream))

    async def _read(self, io: Io, stream: Stream) -> None:
        """After a fork, `io` and `stream` are no longer those of the copy."""
        with guard():
            # `Resumption` may have started a second reader.
            if self._begun is stream or stream is not self._stream:
                return
            self._begun = stream
        try:
            while True:
                await self._try_step(stream)
        except ClosedError:
            pass
        except BaseException as error:
            if not io.is_cancelled:
                self.copy.stop(f"its task or thread was ended by {type(error).__name__}")
            raise
        finally:
            stream.close()
            if io is self.copy.io:
                self._on_end(self)

    async def _try_step(self, stream: Stream) -> None:
        try:
            self._content.drop_expired()
            self.copy.advance()
            await self._step(stream)
        except ClosedError:
            raise
        except KvsError as error:
            self._is_applying = False
            self._fail(error)
        except Exception as error:
            # The text of the error may quote a value.
            self._fail(KvsError(f"the reader has failed with {type(error).__name__}", "reader-failed"))
            if self._is_applying:
                self._start_over()
            await self.copy.io.sleep(1)

    async def _step(self, stream: Stream) -> None:
        if self._is_reload_due():
            with guard():
                stream.close()
                self._reload_at, self._reload_cursor, stream.cursor = math.inf, stream.cursor, "start"
        if await stream.connect():
            self._connected()
        events = await stream.receive()
        # Meanwhile, the cursor can be ahead of the content.
        self._is_applying = True
        for event in events:
            self._apply(stream.decode(event))
            if not stream.is_open():
                break
        self._is_applying = False
        if stream.cut_off_at is not None:
            self._content.current_at = min(self._content.current_at, stream.cut_off_at)
            self.copy.report(KvsError(CUT_OFF))

    def _is_reload_due(self) -> bool:
        # A load would discard the changes that wait for their publication, whereas their orders would stay.
        if self._position.is_from_file and self._content.pending:
            return False
        # Permissions can also change at an offline edge, or a node that is cut off.
        is_cut_off = self._stream.cut_off_at is not None
        is_served = self.copy.outage in (None, self._stale) or (is_cut_off and self._stream.is_open())
        return is_served and self._is_caught_up and not self._content.is_loading and monotonic() > self._reload_at

    def _is_loading(self) -> bool:
        is_imminent = self._reload_at <= monotonic() + _IMMINENT_SECONDS
        return is_imminent or self._content.is_loading or not self._is_caught_up

    def _preferences(self) -> list[str]:
        strict = ["handling=strict"] if self.copy.is_strict or self._content.is_loaded else []
        cursor = self._content.cursor if self._position.is_from_file else self._reload_cursor
        reload = [f"reload={cursor}"] if cursor and self._stream.cursor == "start" else []
        may_skip = reload and not self._position.is_from_file and not self._content.pending
        digest = [f"digest={self._content.digest()}"] if may_skip else []
        return ["settle=10", *strict, *reload, *digest, "instance"]

    def _connected(self) -> None:
        self._has_settled = False
        if self._stream.cursor != "start":
            return
        is_reload_applied = "reload" in self._stream.applied
        if is_reload_applied and not self._position.is_from_file:
            self._listed, self._is_caught_up = set(), False
        else:
            self._position.note_listing(is_reload_applied=is_reload_applied)
            self._stream.orders = Orders(keeps_all_values=True)
            self._start_loading()

    def _start_loading(self) -> None:
        self._content.start_loading()
        self._listed, self._is_caught_up, self._reload_at, self._reload_cursor = None, False, math.inf, ""

    def _start_over(self) -> None:
        self._stream.cursor, self._is_applying = "start", False
        self._position.forget_orders()
        self._start_loading()

    def _apply(self, update: Update) -> None:
        if isinstance(update, CaughtUp | Settled):
            self._content.set_time(update.now)
        match update:
            case Reset(cause=cause):
                self._position.note_reset(cause)
                self._start_loading()
            case Change(key=key) | Repeated(key=key):
                if self._listed is not None:
                    self._listed.add(self._content.name(key))
                if isinstance(update, Change):
                    self._content.collect(key, update.entry)
            case "unchanged":
                for entry in self._content.entries.values():
                    self._apply(Change("put", self._stream.cursor, entry.key, entry))
            case CaughtUp(lacks=lacks) if lacks and (orders := self._position.note_lag()):
                self._resume_from_file(orders, lacks)
            case CaughtUp(lacks=lacks, is_whole=is_whole):
                self._catch_up(lacks, is_whole=is_whole)
            # A load lists the metadata that exists, which is no change.
            case "metadata" | "rights" if self._is_caught_up or update == "rights":
                self._reload_within(_RELOAD_DELAY)
            case Settled(is_whole=True, calls=calls):
                self._settle()
                self._respondent.answer(self._stream.url(), calls, is_loading=self._is_loading())
            case "heartbeat" if self._has_settled and (self._content.is_loading or not self._content.pending):
                self._settle()
            case Settled():
                self._has_settled = False
                self.copy.report(KvsError(_LAGGING), "lagging")
                if not self._content.is_loading:
                    self._publish()

    def _resume_from_file(self, orders: Orders, lacks: Span) -> None:
        """Discards a listing that would take writes back, and asks only for the changes after the saved position."""
        self._stream.close()
        self._content.discard_load(lacks)
        self._stream.cursor, self._stream.orders, self._is_caught_up = self._content.cursor, orders, True
        self._reload_within(_BEHIND_INTERVAL)

    def _publish(self) -> None:
        cursor, was_loading = self._stream.cursor if self._is_caught_up else "", self._content.is_loading
        self._content.publish(cursor, is_continuous=self._position.is_continuous)
        if was_loading:
            self._position.note_replacement()

    def _catch_up(self, lacks: Span | None, *, is_whole: bool) -> None:
        if self._listed is not None:
            for key in self._content.hide_all_but(self._listed, lacks):
                self._stream.orders.forget(key)
        is_first, self._listed, self._is_caught_up = not self._content.is_loaded, None, True
        self._settle(is_whole=is_whole)
        # The shared generator belongs to the application, which may have seeded it.
        self._reload_within(_BEHIND_INTERVAL if lacks else SystemRandom().uniform(*_RELOAD_INTERVAL))
        # Only a strict request tells an empty prefix from a forbidden one.
        if is_first and not self.copy.is_strict and not self._content.entries:
            self._reload_within(_RELOAD_DELAY)
        if self.copy.cache:
            self.copy.cache.renew()

    def _reload_within(self, seconds: float) -> None:
        self._reload_at = min(self._reload_at, monotonic() + seconds)

    def _accepts_load(self) -> bool:
        """A node that is cut off, or was so a moment ago, may lack what the copy already has."""
        is_cut_off = self._stream.cut_off_at is not None
        if self._is_caught_up and self._position.vouches_for_load():
            return True
        if self._content.is_loaded:
            return self._is_caught_up and not is_cut_off
        self._distrusts_until = math.inf if is_cut_off else min(self._distrusts_until, monotonic() + _CATCH_UP_SECONDS)
        if not self._is_caught_up:
            return False
        if monotonic() >= self._distrusts_until or self._content.covers_cache():
            return True
        if not is_cut_off:
            self.copy.report(KvsError(_CATCHING_UP), "catching-up")
        return False

    def _settle(self, *, is_whole: bool = True) -> None:
        content, cut_off_at, stale_at = self._content, self._stream.cut_off_at, self._stream.stale_at
        self._has_settled = is_whole
        if content.is_loading and not self._accepts_load():
            return
        if cut_off_at is not None:
            self.copy.report(KvsError(CUT_OFF))
        elif not is_whole:
            self.copy.report(KvsError(_LAGGING), "lagging")
        elif stale_at is not None:
            self.copy.report(self._stale, "stale")
        if content.is_loading and content.entries and not any(content.pending.values()):
            log.warning("the store has none of the values that the live copy of %r had", content.prefix)
        ends_outage = False
        with guard():
            if cut_off_at is None:
                self._publish()
                content.current_at = monotonic() if stale_at is None else stale_at
                ends_outage = is_whole and stale_at is None and self.copy.recover()
            else:
                content.current_at = cut_off_at if content.is_loading else content.current_at
                self._publish()
        if ends_outage:
            log.warning("the live copy of %r is current again", content.prefix)

    def _fail(self, error: KvsError) -> None:
        self._stream.leave(error)
        is_refusal = remedy_for(error) == Remedy.GIVE_UP
        if is_refusal or needs_settings(error):
            self.copy.report(error, error.code or str(error.status))
        else:
            self.copy.report(error, "" if error.status else error.code)
        if is_refusal and not self._content.is_loaded and (not is_misrouted(error) or self._stream.has_tried_all()):
            self._refusal = self._refusal or error
