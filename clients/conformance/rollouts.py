"""Shows that `instances` in a manifest undoes bad deployments in time, and no good one while nodes are killed.

The arguments are the number of good rollouts, and further options for their `kvs apply`. KVS_SEED repeats the outages.
"""

import contextlib
import itertools
import os
import random
import shutil
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import eventually
from fleet import Application, Fleet, Rollout, Team, clock, run_fleet
from library import DRIVERS

PASSED, REFUSED, NO_NODE, NO_VERDICT, UNDONE = 0, 1, 3, 5, 6
# A good rollout takes more than a minute, so this many run at a time.
TEAMS = 12
# Seconds from the delivery of a bad deployment to its undo.
REFUSAL_LIMIT, CRASH_LIMIT = 5, 40
# Three roll calls in a row fit into this period, and the longest outage leaves some rollouts without a verdict.
GOOD_OPTIONS = ["--for", "30s", "--timeout", "30s"]
# A site is unreachable until the link has moved from a killed gateway to the other node.
GOOD_OPTIONS += ["--allow-unreachable-sites"]
OUTAGES, LONG_OUTAGE = (0, 10), 45
# Missing instances count only once all nodes have run for 30 seconds, so some pauses must be longer than that.
PAUSES, QUIET_PAUSES = (2, 15), (40, 60)
REPETITIONS = 5
FIRST_RELEASE = "first"


def report(text: str) -> None:
    print(f"{clock(time.monotonic())} {text}\n", end="", flush=True)


def start_teams(fleet: Fleet, stack: contextlib.ExitStack) -> list[Team]:
    """Among as many teams in a row as there are languages, each language has each stage and place once."""
    teams = [Team(fleet, f"t{at}", (list(DRIVERS) * TEAMS)[at:]) for at in range(TEAMS)]
    for team in teams:
        rollout = team.apply(FIRST_RELEASE, "--no-instances", "--wait")
        assert rollout.code == PASSED, str(rollout)
        for application in team.applications:
            stack.callback(application.kill)
            application.start()
    return teams


def is_undone(team: Team, title: str, limit: float, deploy: Callable[[], Rollout]) -> bool:
    """Whether a bad deployment is undone in time, and never reaches the second stage."""
    before = [application.history() for application in team.main]
    rollout = deploy()
    is_spared = [application.history() for application in team.main] == before
    delivered, undone = rollout.time_of("delivered"), rollout.time_of("undone")
    if rollout.code != UNDONE or delivered is None or undone is None or not is_spared:
        report(f"FAILED: {title}; the second stage is {'unchanged' if is_spared else 'changed'}\n{rollout}")
        return False
    eventually(lambda: {application.release() for application in team.applications}, {FIRST_RELEASE})
    text = f"{title}: undone {undone - delivered:.1f} s after its delivery, and the second stage never had it"
    is_in_time = undone - delivered <= limit
    report(text if is_in_time else f"FAILED: {text}, but the limit is {limit} s\n{rollout}")
    return is_in_time


def names(applications: list[Application]) -> str:
    return " and ".join(application.name for application in applications)


def undoes_wrong_type(team: Team) -> bool:
    title = f"a wrong type for {names(team.canary)}"
    return is_undone(team, title, REFUSAL_LIMIT, lambda: team.apply("wrong type", port="6432/tcp"))


def undoes_crash(team: Team, victims: list[Application]) -> bool:
    poison, stop = "poison", threading.Event()

    def supervise(application: Application) -> None:
        while not stop.wait(0.2):
            if application.release() == poison:
                application.kill()
                time.sleep(1)
                application.start()

    def deploy() -> Rollout:
        with ThreadPoolExecutor(len(victims)) as threads:
            supervisors = threads.map(supervise, victims)
            try:
                return team.apply(poison)
            finally:
                stop.set()
                list(supervisors)

    return is_undone(team, f"a crash of {names(victims)}", CRASH_LIMIT, deploy)


def undoes_bad_deployments(teams: list[Team]) -> bool:
    first, rest = teams[: len(DRIVERS)], teams[len(DRIVERS) :]
    results = [undoes_wrong_type(team) for team in first]
    # In the last two teams, the applications at one place must be enough for the verdict.
    victims = [*(team.canary for team in first), rest[0].canary[:1], rest[1].canary[1:]]
    with ThreadPoolExecutor(len(victims)) as threads:
        return all([*results, *threads.map(undoes_crash, teams, victims)])


def disturb(fleet: Fleet, seed: int, stop: threading.Event) -> int:
    """Kills the nodes in turn, and returns how often."""
    choices, nodes = random.Random(seed), [*fleet.members, fleet.edge]
    for kills in itertools.count():
        if stop.wait(choices.uniform(*choices.choice([PAUSES, PAUSES, QUIET_PAUSES]))):
            break
        node = nodes[kills % len(nodes)]
        # An edge that misses three roll calls rightly undoes a rollout, since the change may have disconnected it.
        is_long = choices.random() < 0.15 and node is not fleet.edge
        outage, began = LONG_OUTAGE if is_long else choices.uniform(*OUTAGES), time.monotonic()
        node.kill()
        stop.wait(outage)
        node.start()
        name = "the edge" if node is fleet.edge else node.config.stem
        report(f"{name} is ready again, {time.monotonic() - began:.1f} s after it was killed")
    return kills


def apply_until_written(team: Team, release: str, options: list[str], outcomes: Counter[str]) -> Rollout:
    """A command gives up if its node dies during the plan, or if it cannot count the instances. That proves nothing."""
    for _ in range(REPETITIONS):
        rollout = team.apply(release, *options)
        if rollout.code not in (REFUSED, NO_NODE, NO_VERDICT) or rollout.time_of("written") is not None:
            return rollout
        outcomes["repeated"] += 1
        report(f"{release} of {team.name} was not written, and is repeated\n{rollout}")
        time.sleep(2)
    return team.apply(release, *options)


def deploy_good(team: Team, numbers: Iterator[int], options: list[str]) -> Counter[str]:
    outcomes = Counter[str]()
    for number in numbers:
        release = f"release {number}"
        rollout = apply_until_written(team, release, options, outcomes)
        behind = [application for application in team.applications if application.release() != release]
        if rollout.code == PASSED and not behind:
            outcomes["passed"] += 1
        elif rollout.code == NO_VERDICT and rollout.time_of("written") is not None:
            outcomes["no verdict"] += 1
        else:
            outcomes["failed"] += 1
            lacking = f" is not in use by {names(behind)}" if rollout.code == PASSED else ""
            report(f"FAILED: {release} of {team.name}{lacking}\n{rollout}")
    return outcomes


def keeps_good_deployments(fleet: Fleet, teams: list[Team], count: int, options: list[str]) -> bool:
    seed, stop = int(os.environ.get("KVS_SEED") or random.getrandbits(32)), threading.Event()
    report(f"{count} good rollouts with {' '.join(options)}, and outages from KVS_SEED={seed}")
    numbers = iter(range(count))
    with ThreadPoolExecutor(len(teams) + 1) as threads:
        kills = threads.submit(disturb, fleet, seed, stop)
        try:
            outcomes = sum(threads.map(lambda team: deploy_good(team, numbers, options), teams), Counter[str]())
        finally:
            stop.set()
    report(
        f"of {count} good rollouts, {outcomes['passed']} passed, {outcomes['no verdict']} had no verdict, and "
        f"{outcomes['failed']} ended otherwise, while nodes were killed {kills.result()} times; "
        f"{outcomes['repeated']} more commands gave up before writing"
    )
    # Without any verdict, it would be no achievement that nothing was undone.
    return not outcomes["failed"] and outcomes["passed"] >= count / 4


def main(count: int, options: list[str]) -> int:
    folder = Path(tempfile.mkdtemp(prefix="kvs-rollouts-"))
    report(f"the logs are in {folder}, and stay there after a failure")
    with run_fleet(folder) as fleet, contextlib.ExitStack() as stack:
        teams = start_teams(fleet, stack)
        results = [undoes_bad_deployments(teams), keeps_good_deployments(fleet, teams, count, GOOD_OPTIONS + options)]
    if not all(results):
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]), sys.argv[2:]))
