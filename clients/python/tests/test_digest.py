"""The digest with which a copy lets its node skip a listing."""

from kvs import Entry
from kvs._content import Content


def test_the_digest_is_the_same_in_all_libraries() -> None:
    content = Content("shop")
    assert content.digest() == "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
    for i, key in enumerate(["shop/é", "shop/a-b", "shop/a/b", "shop/a", "shop", "shop/B"]):
        content.collect(key, Entry(f"00000000-0000-4000-8000-{i + 1:012}", 1767225600000 + i, key, None))
    content.publish()
    assert content.digest() == "1aafb0e7248069afec8f775d09c8ae8b42a728cee2d94d50e5a1149fb99de2f9"
