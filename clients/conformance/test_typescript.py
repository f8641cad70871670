"""What the driver of the library for TypeScript cannot show."""

import socket
import subprocess

from cluster import DEADLINE, ENVIRONMENT, SECOND_HOST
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

DECODE = """
import assert from "node:assert/strict";
import { z } from "./typescript/node_modules/zod/index.js";
import { Bytes, Client, decode, InvalidConfigError } from "./typescript/dist/index.js";
const [client, key] = [new Client(), `${process.argv[1]}/version`];
await client.put(key, new Bytes(Buffer.from("1.10"), "application/json"));
const changes = await client.watch(key, { after: "start" });
const entries = [await client.get(key), ...(await client.batch([{ op: "get", key }])), (await changes.next()).value];
for await (const entry of client.tree(process.argv[1])) entries.push(entry);
assert.deepEqual(entries.map((entry) => [entry.value, decode(entry, z.string())]), Array(4).fill([1.1, "1.10"]));
assert.deepEqual(entries[0], JSON.parse(JSON.stringify(entries[0])));
assert.throws(() => decode(entries[0].value, z.string()), InvalidConfigError);
assert.deepEqual(Object.keys((await changes.next()).value), ["op", "cursor"]);
await changes.return();
"""

SILENT_FIRST = """
import assert from "node:assert/strict";
import dns from "node:dns";
import { Client } from "./typescript/dist/index.js";
const { hostname, port } = new URL(process.env.KVS_SERVER);
dns.lookup = (name, options, done) => done(null, ["SILENT", hostname].map((address) => ({ address, family: 4 })));
const client = new Client({ servers: `http://db.test:${port}` });
const config = await client.live(process.argv[1], { defaults: { a: "default" } });
await config.close();
assert.equal(config.get("a"), "stored");
"""


def run(program, cluster, key):
    environment = ENVIRONMENT | {"KVS_SERVER": cluster.nodes[0].url, "KVS_TOKEN": cluster.token}
    command = ["node", "--input-type=module", "--eval", program, key]
    subprocess.run(command, cwd=CLIENTS, env=environment, check=True, timeout=DEADLINE)


def test_modifying_a_value_does_not_change_the_copy(cluster, key):
    run(MODIFY, cluster, key)


def test_each_kind_of_entry_is_decoded_with_its_stored_digits(cluster, key):
    run(DECODE, cluster, key)


def test_a_silent_first_address_does_not_make_a_copy_start_with_its_fallback(cluster, key):
    cluster.put(f"{key}/a", "stored")
    silent = (SECOND_HOST, cluster.nodes[0].port)
    # Linux ignores further connections while the queue of a listener is full.
    with socket.create_server(silent, backlog=0), socket.create_connection(silent):
        run(SILENT_FIRST.replace("SILENT", SECOND_HOST), cluster, key)
