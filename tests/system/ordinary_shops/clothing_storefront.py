"""The clothing shop's WooCommerce: garments in sizes, customers in Germany and France, coupons and WPML."""

from decimal import Decimal

from tests.kit.servers.woocommerce import COMPLETED_EMAIL, FakeWooCommerce, _calculate, _cents, _decimal, _meta
from tests.system.ordinary_shops.final_checks import Money

GARMENTS = {"SHIRT": (2990, 200), "JEANS": (7990, 650), "DRESS": (5990, 0)}
"""The gross price in cents and the weight in grams. Nobody has entered the weight of the dress."""
PRICES = {f"{garment}-{size}": price for garment, (price, _) in GARMENTS.items() for size in "SML"}
SHIPPING = 490
VAT = {"DE": 19, "FR": 20}
ADDRESSES = {
    "DE": {"address_1": "Prager Straße 2", "postcode": "01069", "city": "Dresden", "country": "DE"},
    "FR": {"address_1": "12 rue de l'Église", "postcode": "06000", "city": "Nice", "country": "FR"},
}


class Storefront(FakeWooCommerce):
    """A shop with `stock` units of each size, which leaves the shipping email to Orderwright."""

    def __init__(self, stock: int) -> None:
        super().__init__(live=True)
        self.options[COMPLETED_EMAIL] = "no"
        for garment, (price, grams) in GARMENTS.items():
            parent = self.add_product(garment, stock=None)
            self.products[parent]["name"] = garment.title()
            self.set_weight(garment, grams)
            for size in "SML":
                variation = self.add_product(f"{garment}-{size}", price=price, stock=stock, parent=parent)
                attribute = {"name": "Größe", "slug": "groesse", "option": size}
                self.products[variation] |= {"name": size, "attributes": [attribute]}

    def buy(self, skus: tuple[str, ...], country: str, *, coupon: int, on_delivery: bool) -> str:
        """Order one unit of each SKU, in the language of the country. `coupon` is a percentage."""
        with self.lock:
            order = self.checkout(dict.fromkeys(skus, 1), method="cod" if on_delivery else "stripe")
            found = self.orders[int(order)]
            found["shipping"] = found["shipping"] | ADDRESSES[country]
            found["billing"] = found["billing"] | ADDRESSES[country] | {"email": f"{order}@example.com"}
            found["meta_data"] = [_meta("wpml_language", country.lower())]
            self.recalculate(order, coupon=coupon)
            return order

    def recalculate(self, order: str, *, coupon: int) -> None:
        """Apply the coupon and the VAT of the customer's country to the order's lines."""
        with self.lock:
            found = self.orders[int(order)]
            rate = VAT[found["shipping"]["country"]]
            for line in found["line_items"]:
                garment, size = line["sku"].split("-")
                line |= {"name": f"{garment.title()} - {size}", "parent_name": garment.title()}
                price = PRICES[line["sku"]]
                for name, gross in (("subtotal", price), ("total", price * (100 - coupon) // 100)):
                    net = round(Decimal(gross * 100) / (100 + rate))
                    line |= {name: _decimal(net), f"{name}_tax": _decimal(gross - net)}
                line["taxes"] = [{"id": 1, "total": line["total_tax"]}]
            _calculate(found)
            self._save(found)

    def money(self) -> Money:
        """Return the shop's own record of payments and refunds. It cancels an order that was refused at the door."""
        paid = [order for order in self.orders.values() if order["date_paid"] and order["status"] != "cancelled"]
        refunds = [refund for refunds in self.refunds.values() for refund in refunds]
        return Money(sum(_cents(order["total"]) for order in paid), sum(_cents(each["amount"]) for each in refunds))

    def vat(self) -> int:
        """Return the VAT of the completed orders, less that of their refunds."""
        total = 0
        for order in self.orders.values():
            if order["status"] == "completed":
                refunded = [line for refund in self.refunds[order["id"]] for line in refund["line_items"]]
                total += sum(_cents(each["total_tax"]) for each in (order, *refunded))
        return total
