"""What the cursor of a copy proves about a load that replaces its content."""

from ._content import Content
from ._orders import Orders


class Position:
    def __init__(self, content: Content) -> None:
        self._content = content
        # Whether the store has all that the copy had, so that the keys which the load omits were deleted.
        self.is_continuous = False
        # Whether the content builds on a cache file with a cursor. A reload cannot be merged into that content, since
        # the file lacks the orders of deleted keys.
        self.is_from_file = bool(content.cursor)
        self._was_reset = False
        # The orders of the changes that were applied on top of the file.
        self._orders: Orders | None = None

    def vouches_for_load(self) -> bool:
        """Whether a complete load may be published even if its node is cut off."""
        return self.is_continuous and not self._content.has_loaded_older_value()

    def note_listing(self, *, is_reload_applied: bool) -> None:
        self.is_continuous, self._was_reset = is_reload_applied, False

    def note_reset(self, cause: str) -> None:
        """A second reset says nothing about the copy's cursor, since it concerns one from after the first."""
        self.is_continuous = cause == "purged" and bool(self._content.cursor) and not self._was_reset
        self._was_reset = True

    def note_replacement(self) -> None:
        self.is_continuous = self.is_from_file = self._was_reset = False
        self.forget_orders()

    def note_lag(self) -> Orders | None:
        """The node lacks writes of the copy. Returns the orders with which the stream can go on from the file."""
        can_resume = self.is_from_file and self.is_continuous and not self._was_reset
        self.is_continuous = False
        if not can_resume:
            return None
        if not self._orders:
            floors = {entry.key: entry.timestamp for entry in self._content.entries.values()}
            self._orders = Orders(keeps_all_values=True, floors=floors)
        return self._orders

    def forget_orders(self) -> None:
        self._orders = None
