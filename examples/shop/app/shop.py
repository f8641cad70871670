"""A tea shop that reads its settings from KVS and stores its orders there.

    python shop.py ENVIRONMENT PLACE PORT

GET / returns the front page, and POST /orders places an order.
The library takes the address of the node from KVS_SERVER, and the token from the file in KVS_TOKEN_FILE.
"""

import argparse
import hashlib
import logging
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import kvs  # type: ignore[import-not-found, unused-ignore]

# The schema accepts more currencies than these. The tutorial uses that gap to make the shop refuse a deployment.
SYMBOLS = {"EUR": "€", "USD": "$"}


@dataclass(frozen=True)
class Pricing:
    cents: int
    currency: str
    discount: int

    def __post_init__(self) -> None:
        if self.currency not in SYMBOLS:
            raise ValueError("the shop has no symbol for this currency")

    def price(self) -> str:
        return f"{SYMBOLS[self.currency]}{self.cents * (100 - self.discount) / 10_000:.2f}"


@dataclass(frozen=True)
class Database:
    password: str = field(repr=False)

    def fingerprint(self) -> str:
        """Shows which password is in use. Anyone can test guesses against it, so a real shop would not publish it."""
        return hashlib.sha256(self.password.encode()).hexdigest()[:6]


@dataclass(frozen=True)
class Secrets:
    database: Database


@dataclass(frozen=True)
class Settings:
    """The keys banner, pricing and secrets/database below the prefix of an environment."""

    banner: str
    pricing: Pricing
    secrets: Secrets


class Shop:
    def __init__(self, client: kvs.Client, environment: str, place: str) -> None:
        self.client, self.environment, self.place = client, environment, place
        # The library keeps both current in the background, so serving a page sends no request to KVS.
        self.config = client.bind(f"shop/{environment}", Settings)
        self.orders = client.live(f"orders/{environment}")

    def front_page(self) -> str:
        settings = self.config.value  # Read once, so that all fields belong to the same deployment.
        return " | ".join([
            f"{self.environment:10} {self.place:5}",
            f"{settings.banner:11}",
            f"tea {settings.pricing.price()}",
            f"orders {len(self.orders)}",
            f"password #{settings.secrets.database.fingerprint()}",
        ])

    def order(self) -> str:
        price = self.config.value.pricing.price()
        # Each order has a key of its own, so orders at different places never conflict.
        self.client.put(f"orders/{self.environment}/{self.place}/{uuid.uuid4()}", {"item": "tea", "price": price})
        return f"Ordered tea for {price} at {self.place}."


def serve(shop: Shop, port: int) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.route({"/": shop.front_page})

        def do_POST(self) -> None:
            self.route({"/orders": shop.order})

        def route(self, pages: dict[str, Callable[[], str]]) -> None:
            if self.path not in pages:
                self.send_error(HTTPStatus.NOT_FOUND)
                return
            try:
                status, text = HTTPStatus.OK, pages[self.path]()
            except Exception:
                logging.exception("%s %s failed", self.command, self.path)
                status, text = HTTPStatus.INTERNAL_SERVER_ERROR, "Internal server error"
            body = f"{text}\n".encode()
            self.send_response(status)
            self.send_header("Content-Type", "text/plain; charset=utf-8")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    ThreadingHTTPServer(("127.0.0.1", port), Handler).serve_forever()


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("environment")
    parser.add_argument("place")
    parser.add_argument("port", type=int)
    arguments = parser.parse_args()
    logging.basicConfig(format="%(asctime)s %(name)s: %(message)s")
    with kvs.Client() as client:
        serve(Shop(client, arguments.environment, arguments.place), arguments.port)


if __name__ == "__main__":
    main()
