"""A fake Shopify that executes queries against Shopify's published schema. It was not compared with a real shop."""

from tests.kit.servers.shopify.api import FakeShopify

__all__ = ["FakeShopify"]
