"""Check a shop's connection and shipping methods, and compare its SKUs with the stock."""

from collections.abc import Iterator, Sequence

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.connectors.imports.order_conversion import ImportOptions, mapped_service, read_service
from orderwright.application.connectors.shops.api import Product, ShopApi
from orderwright.application.connectors.shops.product_skus import ProductSkus
from orderwright.application.connectors.shops.saleable_stock import SaleableStock
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.domain.errors import Misconfigured, Poison, Transient

MAX_LISTED = 10


def check_shop(
    api: ShopApi, stock: SaleableStock, options: ImportOptions, settings: ShopSettings, skus: ProductSkus
) -> Iterator[Finding]:
    """Yield the findings about the connection, then one for each kind of product whose orders or stock would fail."""
    findings = list(api.check())
    yield from findings
    try:
        products = list(api.products(with_weights=True))
    except (Transient, Poison, Misconfigured) as error:
        if all(finding.state != "fail" for finding in findings):
            yield Finding.fail("SKUs", str(error), fix="let the credentials read products")
        return
    yield from _check_shipping_methods(api, options)
    yield from _check_payment_methods(api, settings)
    if settings.follow_stock:
        products = [product for product in skus.translate(products) if product.is_sold]
    catalog = stock.classify(products)
    expects_counts = settings.publish_stock and not settings.follow_stock
    problems: list[tuple[Sequence[Product], str, str]] = [  # the products, what is wrong, and the fix
        (
            catalog.without_sku,
            "have no SKU of their own, so their orders cannot be imported",
            "give each a SKU in the shop, or set follow_stock = true",
        ),
        (
            [] if settings.follow_stock else catalog.unknown,  # the next pass takes their stock from the shop
            "were never in stock at any warehouse, so their orders would wait",
            "set follow_stock = true, receive their stock, define them as bundles, or correct the SKUs",
        ),
        (
            catalog.shared_sku,
            "share a SKU, so they ship as one product and get no stock figure",
            "give each its own SKU in the shop",
        ),
        (
            catalog.not_counted if expects_counts else [],
            "have no stock count of their own in the shop, so none is published",
            "turn on stock tracking for each in the shop, or set follow_stock = true",
        ),
    ]
    for found, why, fix in problems:
        if found:
            yield Finding.warn("SKUs", _describe(found, why), fix=fix)
    if not any(found for found, *_ in problems):
        known = "the connector follows the stock of" if settings.follow_stock else "the warehouses know"
        yield Finding.ok("SKUs", f"{known} all {len(products)} physical product(s)")
    if settings.follow_stock and (renamed := [product for product in products if product.sku != product.shop_sku]):
        yield Finding.ok("SKUs", _describe(renamed, "have another SKU here than in the shop"))
    if expects_counts:
        why = "the connector overwrites the quantities that staff type into the shop"
        yield Finding.warn("typed stock", why, fix="set follow_stock = true, or change stock only in Orderwright")
    if without_weight := [product for product in products if not product.weight_g]:
        why = "have no weight in the shop, so a carrier that needs one holds their orders"
        yield Finding.warn("weights", _describe(without_weight, why), fix="enter each weight in the shop")


def _describe(products: Sequence[Product], why: str) -> str:
    names = ", ".join(map(_label, products[:MAX_LISTED]))
    more = f" and {len(products) - MAX_LISTED} more" if len(products) > MAX_LISTED else ""
    return f"{len(products)} product(s) {why}: {names}{more}"


def _label(product: Product) -> str:
    if product.has_other_sku():
        return f"{product.sku} ({product.shop_sku} in the shop)"
    return product.sku or product.name


def _check_payment_methods(api: ShopApi, settings: ShopSettings) -> Iterator[Finding]:
    """List the shop's methods, and warn about a name in `pay_later_methods` that is not among them."""
    check = "payment methods"
    try:
        methods = api.payment_methods()
    except (Transient, Poison, Misconfigured) as error:
        yield Finding.warn(check, str(error), fix="let the credentials read the payment settings")
        return
    labels = {name: f"{name!r} ({title})" if title else repr(name) for name, title in sorted(methods.items())}
    later = ", ".join(label for name, label in labels.items() if settings.pays_later(name))
    others = ", ".join(label for name, label in labels.items() if not settings.pays_later(name))
    yield Finding.ok(check, f"in pay_later_methods: {later or 'none'}; others: {others or 'none'}")
    for name in settings.pay_later_methods:
        if name.casefold() not in map(str.casefold, methods):
            why = f"pay_later_methods names {name!r}, which is not among the shop's methods"
            yield Finding.warn(check, why, fix="use one of the quoted names, unless no recent order has this method")


def _check_shipping_methods(api: ShopApi, options: ImportOptions) -> Iterator[Finding]:
    """List the methods that the settings do not map, each with the service that its name stands for, if that is clear."""
    check = "shipping methods"
    try:
        unmapped = sorted(method for method in api.shipping_methods() if not mapped_service(method, options))
    except (Transient, Poison, Misconfigured) as error:
        yield Finding.warn(check, str(error), fix="let the credentials read the shipping settings")
        return
    unambiguous = []
    for method in unmapped:
        service, is_doubtful = read_service(method, options, has_address=True, is_free=False)
        if is_doubtful:
            why = f"{method!r} is ambiguous and not mapped, so its orders are not imported"
            fix = "map it to standard, express or pick-up in the shop's setting shipping_methods"
            yield Finding.warn(check, why, fix=fix)
        else:
            unambiguous.append(f"{method!r} as {service}")
    if unambiguous:
        yield Finding.ok(check, f"not mapped, and read by their names: {', '.join(unambiguous)}")
