"""py-consul against KVS, for e2e/interop/consul/run. Address and token come from CONSUL_HTTP_ADDR and CONSUL_HTTP_TOKEN.

    client.py check          writes, reads, lists and deletes below shop/, on a node without a cluster
    client.py refused        calls what KVS does not support, and prints the errors
    client.py watch PREFIX   prints the values below a prefix for each new index
"""

import sys

import consul  # type: ignore[import-not-found]


def equal(what, found, expected):
    if found != expected:
        sys.exit(f"{what}: found {found!r}, not {expected!r}")


def check(client):
    kv = client.kv
    for key, value in {"shop/café": "ça".encode(), "shop/lamp": b"\x00\xff\n", "shop/room/a b": b"1"}.items():
        equal(f"writing {key}", kv.put(key, value, flags=42), True)
        index, pair = kv.get(key)
        equal(key, (pair["Value"], pair["Flags"], pair["ModifyIndex"]), (value, 42, int(index)))
    _, pairs = kv.get("shop/", recurse=True)
    equal("all keys", [pair["Key"] for pair in pairs], ["shop/café", "shop/lamp", "shop/room/a b"])
    equal("a level", kv.get("shop/", keys=True, separator="/")[1], ["shop/café", "shop/lamp", "shop/room/"])

    index, pair = kv.get("shop/missing")
    equal("a missing key", pair, None)
    equal("waiting for it", kv.get("shop/missing", index=index, wait="50ms"), (index, None))

    equal("writing an existing key as if it were absent", kv.put("shop/lamp", "2", cas=0), False)
    _, pair = kv.get("shop/lamp")
    equal("replacing the known version", kv.put("shop/lamp", "2", cas=pair["ModifyIndex"]), True)
    equal("deleting an old version", kv.delete("shop/lamp", cas=pair["ModifyIndex"]), False)
    equal("deleting a tree", kv.delete("shop/", recurse=True), True)
    equal("what is left", kv.get("shop/", recurse=True)[1], None)


def refused(client):
    calls = {
        "session": client.session.create,
        "cas": lambda: client.kv.put("shop/lock", "1", cas=0),
        "acquire": lambda: client.kv.put("shop/lock", "1", acquire="adf4238a-882b-9ddc-4a9d-5b6758e4159e"),
        "service": lambda: client.health.service("web"),
    }
    for name, call in calls.items():
        try:
            sys.exit(f"{name} was accepted with the response {call()!r}")
        except consul.ConsulException as error:
            print(f"{name}: {error}")


def watch(client, prefix):
    index = shown = None
    while True:
        found, pairs = client.kv.get(prefix, index=index, recurse=True, wait="30s")
        if found != shown:
            shown = found
            print(*(f"{pair['Key']}={(pair['Value'] or b'').decode()}" for pair in pairs or []), flush=True)
        # As Consul's documentation asks: from the start if the index has gone backwards.
        index = None if index and int(found) < int(index) else found


match sys.argv[1:]:
    case ["check"]:
        check(consul.Consul())
    case ["refused"]:
        refused(consul.Consul())
    case ["watch", prefix]:
        watch(consul.Consul(), prefix)
