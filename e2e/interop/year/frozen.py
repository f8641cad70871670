"""Time that passes in the middle of background work, which the days of the year hit only by chance."""

from world import Node, World, eventually, expect

VERSIONS = 30


def check_pruning_resumes(world: World) -> None:
    """A node pauses in proportion to its last pass over the history, which a freeze can stretch to days."""
    node = Node(world, "frozen", {"port": 0, "peer_port": 0, "digest_leaves": 65536})
    eventually(node.kvs, "retention set kept 1h")
    for value in range(3):
        node.batch([{"op": "put", "key": f"kept/{number}", "value": value} for number in range(1000)])
    # Far fewer days than the hundred that an unlimited pause would last.
    for _ in range(30):
        world.next_day()
        node.problems()
    for value in range(VERSIONS):
        node.batch([{"op": "put", "key": "kept/last", "value": value}])

    def check_history() -> None:
        world.passed[0] += 3600
        node.batch([{"op": "put", "key": "other", "value": world.passed[0]}])
        expect(len(node.kvs("history kept/last").splitlines()) < VERSIONS, "old versions stay after a freeze")

    eventually(check_history)
    node.stop()
