"""A unit test of the service, which needs no node."""

import asyncio

import httpx
from service import create_app

import kvs


def test_the_price_follows_only_valid_discounts():
    async def main():
        store = kvs.AsyncFakeStore({"shop/discount": 10})
        app = create_app(store)
        browser = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://shop")
        async with app.router.lifespan_context(app), browser:
            assert (await browser.get("/")).json() == {"greeting": "Welcome", "price": 90, "is_current": True}
            await store.update({"shop/greeting": "Sale", "shop/discount": 50})
            assert (await browser.get("/")).json() == {"greeting": "Sale", "price": 50, "is_current": True}
            await store.put("shop/discount", 500)
            assert (await browser.get("/")).json() == {"greeting": "Sale", "price": 50, "is_current": False}

    asyncio.run(main())
