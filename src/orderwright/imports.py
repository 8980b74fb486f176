"""Public functions that convert Shopify, WooCommerce and Amazon orders to Orderwright's order format."""

from orderwright.application.connectors.imports.converters import (
    from_amazon,
    from_shopify,
    from_shopify_csv,
    from_woocommerce,
)
from orderwright.application.connectors.imports.order_conversion import ShopOrder, SkipReason

__all__ = ["ShopOrder", "SkipReason", "from_amazon", "from_shopify", "from_shopify_csv", "from_woocommerce"]
