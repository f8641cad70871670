"""What the driver of the library for TypeScript cannot show."""

import subprocess

from cluster import DEADLINE, ENVIRONMENT
from library import CLIENTS

MODIFY = """
import assert from "node:assert/strict";
import { Bytes, Client } from "./typescript/dist/index.js";
const [client, key, bytes] = [new Client(), process.argv[1], new Bytes(Uint8Array.of(1), "image/png")];
await client.put(`${key}/a`, [[1]]);
await client.put(`${key}/b`, bytes);
const config = await client.live(key);
for (const values of [config, config.snapshot()]) values.get("a")[0][0] = values.get("b").data[0] = 2;
assert.deepEqual([config.get("a"), config.get("b")], [[[1]], bytes]);
await config.close();
"""


def test_modifying_a_value_does_not_change_the_copy(cluster, key):
    environment = ENVIRONMENT | {"KVS_SERVER": cluster.nodes[0].url, "KVS_TOKEN": cluster.token}
    command = ["node", "--input-type=module", "--eval", MODIFY, key]
    subprocess.run(command, cwd=CLIENTS, env=environment, check=True, timeout=DEADLINE)
