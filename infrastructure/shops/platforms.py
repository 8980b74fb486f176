"""The list of shop platforms. Shared code reads their descriptions and never compares a platform's name."""

from orderwright.infrastructure.shops.platform import Platform
from orderwright.infrastructure.shops.shopify.platform import SHOPIFY
from orderwright.infrastructure.shops.woocommerce.platform import WOOCOMMERCE

PLATFORMS: dict[str, Platform] = {platform.name: platform for platform in (WOOCOMMERCE, SHOPIFY)}
