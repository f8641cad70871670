"""Decides whether the resources that processes use level off."""

import collections
import statistics

from world import Program, expect

# The last quarter of a run is compared with the second, since caches and retention periods fill in the first. Steady growth
# from nothing would give a factor of 2.3. Compactions and pools vary by a few files, threads or MiB.
TOLERATED_FACTOR = 1.15
TOLERATED_AMOUNT = 3


class Usage:
    def __init__(self) -> None:
        self.series: dict[tuple[str, str], list[float]] = collections.defaultdict(list)

    def measure(self, program: Program) -> None:
        for resource, amount in program.usage().items():
            self.series[resource, program.name].append(amount)

    def check(self) -> None:
        """Also prints the mean of each quarter."""
        growing = []
        for (resource, name), amounts in sorted(self.series.items()):
            count = len(amounts)
            means = [statistics.mean(amounts[count * at // 4 : count * (at + 1) // 4]) for at in range(4)]
            print(f"{resource:14} {name:9}", *(f"{mean:7.1f}" for mean in means))
            if means[3] > means[1] * TOLERATED_FACTOR + TOLERATED_AMOUNT:
                growing.append(f"{resource} of {name}")
        expect(not growing, f"these do not level off: {', '.join(growing)}")
