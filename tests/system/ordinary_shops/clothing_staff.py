"""The people around the clothing shop. They keep their own count of the money and the shelf, without Orderwright."""

import csv
import io
import re
from collections import Counter
from itertools import count, cycle

from werkzeug.datastructures import MultiDict

from orderwright.application.connectors.shops.connector import subscription_name
from orderwright.application.pipeline.feed.subscriptions import lease_name
from orderwright.entrypoints.bootstrap import shops
from orderwright.entrypoints.web.customer.app import CustomerApplication
from tests.kit.emails import text_of
from tests.kit.servers.smtp import SmtpServer
from tests.kit.web.visitor import Visitor
from tests.system.ordinary_shops.clothing_storefront import ADDRESSES, PRICES, SHIPPING, Storefront
from tests.system.ordinary_shops.installation import Installation

CUSTOMER_URL = "https://orders.shop.example"


class People:
    """Customers, staff and the carrier. `prices` has what each order's customer paid for each SKU, in cents."""

    def __init__(self, shop: Installation, storefront: Storefront, mail: SmtpServer, *, stock: int) -> None:
        self.shop, self.storefront, self.mail = shop, storefront, mail
        self.shelf = Counter(dict.fromkeys(PRICES, stock))
        self.prices: dict[str, dict[str, int]] = {}
        self.received = 0
        self.returned = 0
        self.shipped: list[str] = []
        self._skus = cycle(PRICES)
        self._tracking_numbers = count(340_000_001)

    # --- customers ---

    def buy(self, *skus: str, country: str = "DE", coupon: int = 0, on_delivery: bool = False) -> str:
        order = self.storefront.buy(skus, country, coupon=coupon, on_delivery=on_delivery)
        self.prices[order] = {sku: PRICES[sku] * (100 - coupon) // 100 for sku in skus}
        self.received += 0 if on_delivery else self.total(order)
        return order

    def buy_routinely(self, orders: int) -> None:
        """Place orders about which nobody hears again. Some are French, have a coupon or are cash on delivery."""
        for number in range(orders):
            skus = [next(self._skus) for _ in range(1 + number % 2)]
            country = "FR" if number % 3 == 0 else "DE"
            self.buy(*skus, country=country, coupon=10 if number % 4 == 1 else 0, on_delivery=number % 5 == 4)

    def total(self, order: str) -> int:
        return sum(self.prices[order].values()) + SHIPPING

    def emails(self, order: str) -> list[str]:
        """Return the subjects of the customer's emails, oldest first, without the order's number."""
        subjects = [email["Subject"] for email in self.mail.messages if f"<{order}@" in f"<{email['To']}"]
        return [subject.partition(":")[0].strip() for subject in subjects]

    def request_return(self, order: str, line: int, country: str) -> str:
        """Follow the link in the shipping email, request the return of a line, and return the page's text."""
        email = next(email for email in self.mail.messages if f"<{order}@" in f"<{email['To']}")
        [link] = re.findall(rf"{CUSTOMER_URL}/\S+", text_of(email))
        visitor = Visitor(CustomerApplication(self.shop.runtime), link)
        visitor.get()
        visitor.post("unlock", postal_code=ADDRESSES[country]["postcode"])
        page = visitor.post("return", reason="wrong_size", **{f"line_{line}": "1"})
        self.shop.work()
        return page

    # --- staff ---

    def submit(self, path: str, **fields: str) -> str:
        """Fill in and confirm a dashboard form, and return the text of the next page."""
        browser = self.shop.dashboard()
        page = browser.follow(browser.submit(path, path, **fields))
        self.shop.work()
        return page

    def export_addresses(self) -> list[dict[str, str]]:
        """Choose Export new addresses, and return the rows that the carrier's portal imports."""
        browser = self.shop.dashboard()
        response = browser.get("/addresses?unprinted=yes")
        response = browser.get(response.location) if response.location else response
        return list(csv.DictReader(io.StringIO(response.text))) if response.mimetype == "text/csv" else []

    def print_slips(self) -> str:
        browser = self.shop.dashboard()
        return " ".join(browser.follow(browser.get("/slips?unprinted=yes")).split())

    def ship(self, labels: list[dict[str, str]]) -> None:
        """Give the parcels to the carrier, which collects what each label says, and upload its tracking file."""
        rows = "".join(f"{label['reference']};00{next(self._tracking_numbers)}\r\n" for label in labels)
        file = io.BytesIO(f"Sendungsreferenz;Sendungsnummer\r\n{rows}".encode())
        browser = self.shop.dashboard()
        review = browser.post("/tracking-file", {"file": (file, "dhl.csv"), "carrier": "DHL"})
        fields = re.findall('type="(?:hidden|checkbox)" name="(.*?)" value="(.*?)"', review.text)
        assert f"Shipped {len(labels)} parcel" in browser.follow(browser.post("/ship-parcels", MultiDict(fields)))
        for label in labels:
            order = label["reference"].partition("/")[0]
            self.shipped.append(order)
            self.shelf.subtract(self.prices[order].keys())
            self.received += int(label["cash_on_delivery"].replace(".", "") or 0)
        self.shop.work()

    def ship_everything(self) -> None:
        self.print_slips()
        self.ship(self.export_addresses())

    def take_back(self, order: str, sku: str, *, refund: bool = True) -> None:
        """Count a returned unit, and the refund that its customer expects."""
        self.shelf[sku] += 1
        self.returned += self.prices[order][sku] if refund else 0


class Connector:
    """The role `shop-sync`. It polls the shop at its interval, and reports Orderwright's changes at once."""

    def __init__(self, shop: Installation) -> None:
        self._clock = shop.clock
        self._connector = shops.connector(shop.runtime, "main")
        self._leases = shops.leases(shop.runtime)
        self._poll_at = 0.0

    def __call__(self) -> bool:
        poll = self._clock.monotonic() >= self._poll_at
        if not (poll or self._connector.has_work()):
            return False
        with self._leases.hold(lease_name(subscription_name("main")), outside=True) as lease:
            list(self._connector.sync(lease, poll=poll))
        if poll:
            self._poll_at = self._clock.monotonic() + self._connector.stock.settings.poll_s
        return True
