"""A Django site whose configuration stays current. Run it with `gunicorn --preload shop:application`."""

import os
from dataclasses import dataclass

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpRequest, JsonResponse
from django.urls import path

import kvs


@dataclass(frozen=True)
class Shop:
    greeting: str
    discount: int = 0


def announce(shop: Shop) -> None:
    print(f"process {os.getpid()} now greets with {shop.greeting}", flush=True)


def index(_: HttpRequest) -> JsonResponse:
    shop = config.value
    return JsonResponse({"greeting": shop.greeting, "price": 100 - shop.discount, "is_current": config.error is None})


def query(_: HttpRequest) -> JsonResponse:
    with connection.cursor() as cursor:
        cursor.execute("select upper(%s)", [config.value.greeting])
        return JsonResponse(cursor.fetchone(), safe=False)


def stock(_: HttpRequest) -> JsonResponse:
    with kvs.Client() as second:
        return JsonResponse([client.get("stock").decode(), second.get("stock").decode()], safe=False)


client = kvs.Client()
config = client.bind("shop", Shop, on_change=announce)

database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], DATABASES={"default": database})
urlpatterns = [path("", index), path("query", query), path("stock", stock)]
application = get_wsgi_application()
