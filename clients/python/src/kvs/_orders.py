"""The order of the newest change of each key. After a change of nodes, older changes may follow."""

# The order of at least so many keys is remembered, and of at most twice as many.
_REMEMBERED_KEYS = 50_000


class Orders:
    def __init__(self, *, keeps_all_values: bool, floors: dict[str, int] | None = None) -> None:
        """A copy has all values anyway, and a reload repeats them. So its limit applies to deleted keys only.

        `floors` has the timestamps of values whose orders are unknown, by their keys.
        """
        self._keeps_all_values = keeps_all_values
        self.clear()
        self._floors = floors or {}

    def clear(self) -> None:
        self._floors = {}
        self._kept: dict[str, str] = {}
        self._recent: dict[str, str] = {}
        self._earlier: dict[str, str] = {}

    def is_new(self, key: str, op: str, order: str, timestamp: float) -> bool:
        if timestamp < self._floors.get(key, 0):
            return False
        # An expiry has the order of its put, and follows it.
        order += "+" if op == "expire" else ""
        if order <= (self._kept.get(key) or self._recent.get(key) or self._earlier.get(key, "")):
            return False
        self.forget(key)
        if len(self._recent) >= _REMEMBERED_KEYS:
            self._recent, self._earlier = {}, self._recent
        (self._kept if self._keeps_all_values and op == "put" else self._recent)[key] = order
        return True

    def forget(self, key: str) -> None:
        for orders in self._kept, self._recent, self._earlier:
            orders.pop(key, None)
