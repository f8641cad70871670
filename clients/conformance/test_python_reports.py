"""What the library for Python reports about other servers, interrupted watches and callbacks that do not return."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

import kvs
from cluster import DEADLINE, Cluster, eventually
from proxy import Exchange, Proxy, respond


def test_a_redirect_names_its_target_without_a_password(cluster: Cluster, proxy: Proxy, key: str) -> None:
    proxy.faults = [respond(302, location="https://ann:hunter@2@login.test/a@b")]
    with pytest.raises(kvs.KvsError, match=r"302 unexpected response: a redirect to https://login\.test/a@b$"):
        kvs.Client(proxy.url, token=cluster.token).get(key)


@pytest.mark.parametrize("page", [b"<h1>Sorry</h1>", b"404"])
def test_a_page_of_a_proxy_is_neither_a_value_nor_quoted(cluster: Cluster, proxy: Proxy, key: str, page: bytes) -> None:
    def send_page(exchange: Exchange) -> None:
        exchange.begin(200, [("content-type", "text/html; charset=utf-8"), ("content-length", len(page))])
        exchange.wfile.write(page)

    cluster.put_text(key, page, "text/html")
    proxy.faults = [send_page]
    with kvs.Client(proxy.url, token=cluster.token) as client:
        with pytest.raises(kvs.KvsError, match=r"unexpected response: a web page$"):
            client.get(key)
        assert client.get(key).value == kvs.Blob(page, "text/html")


def test_a_watch_warns_once_for_each_outage(
    cluster: Cluster, proxy: Proxy, key: str, caplog: pytest.LogCaptureFixture
) -> None:
    with ThreadPoolExecutor(1) as thread, kvs.Client(proxy.url, token=cluster.token) as client:
        changes = client.watch(key)
        for failures, warnings in (0, 0), (0, 0), (3, 1), (1, 2):
            proxy.down()
            cluster.put(key, 1)
            proxy.faults = [respond(502)] * failures
            proxy.up()
            thread.submit(next, changes).result(DEADLINE)
            assert caplog.text.count(f"the watch of {key!r} is interrupted: 502") == warnings


@pytest.mark.parametrize("start", ["live", "bind"])
def test_a_callback_that_delays_the_next_one_is_logged(
    cluster: Cluster, key: str, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch, start: str
) -> None:
    async def main() -> None:
        async def on_change(*_: object) -> None:
            calls.release()
            await released.wait()

        calls, released = asyncio.Semaphore(0), asyncio.Event()
        async with asyncio.timeout(DEADLINE), kvs.AsyncClient(cluster.nodes[0].url, token=cluster.token) as client:
            await getattr(client, start)(key, on_change=on_change)
            await client.put(f"{key}/a", 1)
            await calls.acquire()
            assert "has not returned" not in caplog.text
            await client.put(f"{key}/a", 2)
            await asyncio.to_thread(eventually, lambda: "has not returned" in caplog.text)
            released.set()
            await calls.acquire()

    monkeypatch.setattr("kvs._copy._SLOW_CALLBACK_SECONDS", 0, raising=False)
    asyncio.run(main())
    assert caplog.text.count("has not returned") == 1
