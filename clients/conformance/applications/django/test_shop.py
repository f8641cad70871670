"""A unit test of the site, which needs no node."""

import importlib

from django.test import Client

import kvs


def test_the_price_follows_the_discount(monkeypatch):
    store = kvs.FakeStore({"shop": {"greeting": "Hello"}})
    monkeypatch.setattr(kvs, "Client", lambda: store)
    importlib.import_module("shop")
    assert Client().get("/").json()["price"] == 100
    store.put("shop/discount", 25)
    assert Client().get("/").json()["price"] == 75
