"""A FastAPI service whose configuration stays current. Run it with `uvicorn --factory service:create_app`."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager

from fastapi import FastAPI
from pydantic import BaseModel, Field

import kvs


class Shop(BaseModel, frozen=True):
    greeting: str
    discount: int = Field(0, ge=0, le=100)


def create_app(source: kvs.AsyncSource | None = None) -> FastAPI:
    @asynccontextmanager
    async def lifespan(app: FastAPI) -> AsyncIterator[None]:
        async with AsyncExitStack() as stack:
            store = source or await stack.enter_async_context(kvs.AsyncClient())
            app.state.config = await store.bind("shop", Shop, defaults={"greeting": "Welcome"})
            yield

    app = FastAPI(lifespan=lifespan)

    @app.get("/")
    async def index() -> dict[str, object]:
        config: kvs.AsyncBound[Shop] = app.state.config
        shop = config.value
        return {"greeting": shop.greeting, "price": 100 - shop.discount, "is_current": config.error is None}

    return app
