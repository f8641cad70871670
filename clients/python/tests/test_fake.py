"""Bindings and live copies, fed by a fake store."""

import asyncio
from dataclasses import dataclass

import pytest

import kvs


def test_only_a_changed_document_is_a_new_value():
    store, calls = kvs.FakeStore({"shop": {"a": 1}}), []
    config = store.bind("shop", on_change=calls.append)
    first = config.value
    store.put("shop/a", 1)
    assert (config.value is first, calls) == (True, [])
    store.put("shop/a", True)
    assert repr(calls) == "[{'a': True}]"


def test_each_distinct_failure_is_logged_once(caplog):
    store = kvs.FakeStore({"shop/a": 1})
    config = store.bind("shop", dict[str, int])
    for values in {"shop/a": "x"}, {"shop/a": "y"}, {"shop/a": 1, "shop/b": "x"}, {"shop/b": 2}:
        store.update(values)
    *failures, end = caplog.messages
    assert ([message.split()[4] for message in failures], "is valid again" in end) == (["shop/a", "shop/b"], True)
    assert (config.value, config.error, config.age) == ({"a": 1, "b": 2}, None, 0)


def test_a_binding_logs_one_refusal_of_its_present_value(caplog: pytest.LogCaptureFixture) -> None:
    store = kvs.FakeStore({"shop/a": 1})
    config = store.bind("shop")
    config.refuse(dict(config.value))
    assert caplog.messages == []
    config.refuse(config.value)
    config.refuse(config.value)
    assert (caplog.messages, config.error) == (["the application refuses the present values of 'shop'"], None)


def test_a_snapshot_can_be_refused_after_it_was_modified_or_copied(caplog: pytest.LogCaptureFixture) -> None:
    def on_change(live: kvs.Live, _: list[str]) -> None:
        if live["a"] == 3:
            store.put("shop/a", 4)
            live.refuse(live.snapshot())

    store = kvs.FakeStore({"shop/a": 1})
    live = store.live("shop", on_change=on_change)
    snapshot = live.snapshot()
    snapshot.clear()
    live.refuse(snapshot)
    store.put("shop/a", 2)
    live.refuse(snapshot)
    assert (type(snapshot), len(caplog.messages)) == (dict, 1)
    live.refuse(dict(live))
    store.put("shop/a", 3)
    assert len(caplog.messages) == 2


def test_a_copy_stands_still_for_its_callback_which_may_change_the_store():
    store, seen = kvs.FakeStore({"shop/gone": 0}), []

    def on_change(live, names):
        if names == ["a"]:
            store.update({"shop/a": 2, "shop/b": 2})
            store.delete("shop/gone")
        seen.append((names, dict(live), len(live), "b" in live))

    store.live("shop", on_change=on_change)
    store.put("shop/a", 1)
    assert seen == [(["a"], {"a": 1, "gone": 0}, 2, False), (["a", "b", "gone"], {"a": 2, "b": 2}, 2, True)]


def test_nobody_can_modify_the_values_or_the_defaults():
    value, defaults = {"a": [1]}, {"b": [2]}
    store = kvs.FakeStore({"shop": value, "shop/c": value})
    live, config = store.live("shop", defaults=defaults), store.bind("shop", defaults=defaults)
    for items in value["a"], defaults["b"], live["b"], config.value["a"], config.value["b"]:
        items.clear()
    store.put("shop/c", 3)
    assert (dict(live), config.value) == ({"b": [2], "c": 3}, {"a": [1], "b": [2], "c": 3})


def test_a_closed_binding_keeps_its_value_and_says_why(caplog, tmp_path):
    store = kvs.FakeStore({"port": 1})
    config = store.bind("port", int, cache_file=tmp_path / "cache")
    config.close()
    store.put("port", 2)
    assert (config.value, str(config.error), caplog.messages) == (1, "the copy is closed", [])
    assert list(tmp_path.iterdir()) == []


def test_a_fake_refuses_what_a_client_refuses():
    store = kvs.FakeStore()
    with pytest.raises(kvs.NotFoundError):
        store.delete("a")
    with pytest.raises(kvs.KvsError, match="is empty"):
        store.bind("a//")
    with pytest.raises(TypeError, match="default"):
        store.bind("a", default={})


def test_an_asynchronous_fake_awaits_callbacks():
    async def on_change(port):
        await asyncio.sleep(0)
        calls.append(port)

    async def main():
        store = kvs.AsyncFakeStore()
        config = await store.bind("port", int, defaults=80, on_change=on_change)
        await store.put("port", 81)
        await store.delete("port")
        assert (calls, config.value) == ([81, 80], 80)

    calls = []
    asyncio.run(main())


def test_a_synchronous_source_reports_a_callback_that_it_cannot_await(caplog):
    async def on_change(*_):
        pass

    store = kvs.FakeStore()
    for start in store.bind, store.live:
        with pytest.raises(TypeError, match="AsyncClient"):
            start("shop", on_change=on_change)
    store.bind("shop", on_change=lambda _: on_change())
    store.put("shop/a", 1)
    assert [(record.levelname, "AsyncClient" in record.message) for record in caplog.records] == [("ERROR", True)]


def test_a_local_class_can_name_one_that_is_defined_later():
    """Unlike test_types.py, this module does not turn its annotations into strings."""

    @dataclass
    class Shop:
        db: Database | None

    @dataclass
    class Database:
        port: int

    assert kvs.FakeStore({"shop/db/port": 1}).bind("shop", Shop).value == Shop(Database(1))
