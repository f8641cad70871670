"""Roll calls at a real node."""

import json
from collections.abc import Callable
from typing import Any

from cluster import Node, eventually
from proxy import Proxy

Json = dict[str, Any]


def start_roll_call(node: Node, path: str) -> str:
    """Returns its id."""
    responses = []

    def is_admitted() -> bool:
        responses.append(node.request("POST", path, "{}"))
        return responses[-1][0] not in (429, 503)

    eventually(is_admitted)
    status, text = responses[-1]
    assert status == 201, text
    return json.loads(text)["id"]


class RollCalls:
    """Asks the instances of a prefix. Reading their answers at the proxy saves the wait for the tallies."""

    def __init__(self, proxy: Proxy, prefix: str) -> None:
        self.proxy, self.path = proxy, f"/kv/{prefix}/_roll-calls"

    def start(self) -> str:
        return start_roll_call(self.proxy.node, self.path)

    def answers(self, call: str | None) -> list[Json]:
        """The instances that have answered a roll call so far. Failed starts have the id None."""
        return [row for body, _ in self.proxy.answers if body.get("call") == call for row in body["instances"]]

    def ask(self) -> Json:
        """Returns the answer of the only instance to a new roll call."""
        call = self.start()
        eventually(lambda: len(self.answers(call)), 1)
        return self.answers(call)[0]

    def state(self) -> Json:
        """Asks until the instance is not busy, and returns the fields of the answer that describe its state."""
        answers = []
        eventually(lambda: answers.append(self.ask()) or answers[-1]["state"] != "busy")
        return {name: value for name, value in answers[-1].items() if name not in ("name", "prefixes", "uptime", "age")}

    def tally(self, until: Callable[[Json], bool] = lambda result: result["complete"]) -> Json:
        """Holds a roll call, and returns what the nodes have counted for the user `app`."""
        path, result = f"{self.path}?id={self.start()}", {}

        def is_done() -> bool:
            status, text = self.proxy.node.request("GET", path)
            assert status == 200, f"{text} after {result}"
            result.update(json.loads(text))
            return until(result)

        eventually(is_done)
        return result["users"]["app"]
