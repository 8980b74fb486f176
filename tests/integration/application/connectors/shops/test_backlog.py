"""Test that a backlog is read in flat memory and within the platform's rate limit."""

import gc
import sys

import pytest


@pytest.mark.parametrize(
    "count", [pytest.param(600, marks=pytest.mark.process), pytest.param(10_000, marks=pytest.mark.night)]
)
def test_a_backlog_is_read_in_flat_memory_within_the_rate_limit(connect, count, monkeypatch):
    # The fake's bucket does not refill in real time, so the adapter must not count a pause of the machine.
    monkeypatch.setattr("orderwright.infrastructure.shops.shopify.client.monotonic", lambda: 0.0)
    shop = connect()
    shop.fake.add_product("JUG", stock=None)
    for _ in range(count):
        shop.fake.checkout({"JUG": 1})
        shop.fake.advance(0.2)
    shop.fake.webhooks.clear()
    shop.advance(60)
    blocks, imported, requests, started = [], 0, shop.fake.request_count, shop.fake.now
    for entry in shop.passing():
        imported += entry.action == "import"
        if imported % (count // 4) == 0:
            gc.collect()
            blocks.append(sys.getallocatedblocks())
    requests = shop.fake.request_count - requests
    print(f"{requests} requests, {shop.fake.now - started} of waiting, allocated blocks {blocks}")  # noqa: T201
    assert imported == count
    assert (blocks[-1] - blocks[0]) / count < 5, "one order in memory takes hundreds of blocks"
    assert requests < count / 4
    assert getattr(shop.fake, "throttled", 0) == 0
