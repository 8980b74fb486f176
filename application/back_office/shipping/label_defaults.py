"""Fill in the missing values of a shipping label request with the shop's configured defaults.

The defaults cover the sender's address, weights, parcel size and customs data.
"""

import re
from collections.abc import Callable, Collection, Mapping

from msgspec.structs import replace

from orderwright.application.pipeline.settings.shipping_settings import ProductSettings
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.outside import BuyLabel
from orderwright.domain.shipping import ParcelItem, ShipFrom, TaxId

ShopWeights = Callable[[Collection[str]], Mapping[str, int]]
"""Looks up the grams per unit that connected shops have for these encoded SKUs."""

_GTIN = re.compile(r"[0-9]{8}|[0-9]{12,14}")
_IN_STORE_PREFIXES = ("02", "04", "2")


class LabelDefaults:
    """Fills in the values that neither the order nor an operator supplied."""

    def __init__(self, settings: Settings, shop_weights: ShopWeights | None = None) -> None:
        self._settings = settings
        self._shop_weights = shop_weights if any(shop.follow_stock for shop in settings.shops.values()) else None
        self._default = settings.products.get("*", ProductSettings())
        self._senders = {
            warehouse: ShipFrom(
                address=sender.address(),
                phone=sender.phone,
                email=sender.email,
                tax_ids=tuple(TaxId(**tax_id.model_dump()) for tax_id in sender.tax_ids),
                export_exemption=sender.export_exemption,
            )
            for warehouse, sender in settings.ship_from.items()
        }

    def __call__(self, request: BuyLabel) -> BuyLabel:
        """Return the completed request. The parcel's weight stays unknown if that of any item is unknown."""
        unweighed = {encode_id(item.sku) for item in request.items if not item.weight_g}
        from_shops = self._shop_weights(unweighed) if self._shop_weights and unweighed else {}
        items = request.items
        if self._settings.products or from_shops:
            items = tuple(self._complete(item, from_shops.get(encode_id(item.sku), 0)) for item in items)
        weights = [item.weight_g for item in items]
        total = sum(weights) + self._settings.packaging_weight_g if weights and all(weights) else 0
        return replace(
            request,
            items=items,
            weight_g=request.weight_g or total,
            size_cm=request.size_cm or self._settings.parcel_size_cm,
            ship_from=request.ship_from or self._senders.get(request.warehouse),
        )

    def unit_weights(self, skus: Collection[str]) -> dict[str, int]:
        """Return the grams per unit of those encoded SKUs that have a weight of their own."""
        from_shops = self._shop_weights(skus) if self._shop_weights else {}
        weights = {}
        for sku in skus:
            product = self._settings.products.get(decode_id(sku))
            if weight_g := (product.weight_g if product else 0) or from_shops.get(sku):
                weights[sku] = weight_g
        return weights

    def _complete(self, item: ParcelItem, shop_weight_g: int) -> ParcelItem:
        default = self._default
        product = self._settings.products.get(item.sku, default)
        own_weight_g = 0 if product is default else product.weight_g
        made_by_shop = default.made_by_shop if product.made_by_shop is None else product.made_by_shop
        return replace(
            item,
            weight_g=item.weight_g or (own_weight_g or shop_weight_g or default.weight_g) * item.quantity,
            hs_code=item.hs_code or product.hs_code or default.hs_code or "",
            origin_country=item.origin_country or product.origin_country or default.origin_country or "",
            manufacturer_product_id=product.manufacturer_product_id or (item.sku if made_by_shop else ""),
            gtin="" if product is default else _gtin(product.barcode or ""),
        )


def _gtin(barcode: str) -> str:
    """Return the barcode if it is a GTIN with a valid check digit, unless GS1 reserves it for use within one company."""
    if not _GTIN.fullmatch(barcode):
        return ""
    digits = barcode.zfill(14)
    is_in_store = barcode[0] in "02" if len(barcode) == 8 else digits[1:].startswith(_IN_STORE_PREFIXES)
    checksum = 3 * sum(map(int, digits[0::2])) + sum(map(int, digits[1::2]))
    return "" if is_in_store or checksum % 10 or not int(digits) else barcode
