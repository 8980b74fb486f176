"""Match a scanned or typed code to a SKU."""

import re
import unicodedata
from collections.abc import Iterable, Mapping

from orderwright.application.settings.shipping_label_settings import ProductSettings

_GTIN = re.compile(r"[0-9]{8}|[0-9]{12,14}")


def matching_skus(code: str, skus: Iterable[str], products: Mapping[str, ProductSettings]) -> list[str]:
    """Return every SKU that `code` could mean, among `skus` and `products`. The caller must not choose among several."""
    wanted = _canonical(code)
    codes = [(sku, sku) for sku in (*skus, *products)]
    codes += [(sku, product.barcode) for sku, product in products.items() if product.barcode]
    return sorted({unicodedata.normalize("NFC", sku) for sku, text in codes if _canonical(text) == wanted} - {"*"})


def _canonical(code: str) -> str:
    """Pad a GTIN to 14 digits, because scanners report the same UPC-A with or without the leading zero of EAN-13."""
    return code.zfill(14) if _GTIN.fullmatch(code) else unicodedata.normalize("NFC", code)
