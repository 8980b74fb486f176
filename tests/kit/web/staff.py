"""A member of staff who places orders in a test pipeline and reads their dashboard pages."""

import re
from datetime import UTC, datetime, timedelta

from orderwright import commands as c
from orderwright.entrypoints.web.dashboard.formatting import day
from tests.kit.orders import order_document
from tests.kit.repetitions import execute_again_if_asked
from tests.kit.web.browser import ParsedPage

MACHINERY = re.compile(
    r"orderwright [a-z]|`|\b[a-z]+_[a-z]+\b|\b(?:web|cli|step):\w|ship-(?:partial|complete)|dead letter"
)


class Staff:
    """A signed-in user of a shop that has 9 cups and no teapots."""

    def __init__(self, pipeline, browser):
        self.pipeline = pipeline
        self.browser = browser
        self.warehouse = pipeline._default_warehouse
        pipeline.receive_stock("CUP", 9)

    def order(self, order_id, *lines, **fields):
        self.pipeline.client.submit(order_document(order_id, *lines, **fields))
        self.pipeline.run_until_idle(deliver=False)

    def do(self, command):
        execute_again_if_asked(self.pipeline.client, command)
        self.pipeline.run_until_idle(deliver=False)

    def expect(self, sku, days):
        """Announce a delivery, and return its date as the page shows it."""
        date = datetime.now(UTC).date() + timedelta(days=days)
        self.do(c.ExpectStock(self.warehouse, sku, 9, delivery=f"PO-{days}", date=date))
        return day(date)

    def html(self, order_id="o1"):
        """Return the order's page above its timeline, after checking that it has no commands or codes."""
        html = self.browser.get(f"/order/{order_id}").text.partition("<main")[2].partition("Timeline")[0]
        assert not MACHINERY.findall(re.sub(r"trk_\w+", "", text(html)))
        return html

    def main_actions(self, order_id="o1"):
        return re.findall(r'<(?:a|summary) class="button"[^>]*>([^<]+)', self.html(order_id))

    def rows(self, path):
        return [text(row) for row in self.browser.get(path).text.partition("<tbody>")[2].split("</tr>")[:-1]]


def text(html):
    return " ".join(ParsedPage(html).text.replace("\N{MULTIPLICATION SIGN}", "x").split())
