"""A test client for the customer's page."""

import re
from urllib.parse import urlsplit

from werkzeug.test import Client

from orderwright.application.back_office.customer_page.links import CustomerLinks
from orderwright.entrypoints.web.customer.app import COOKIE
from tests.kit.web.browser import ParsedPage

KEY = "k" * 32
URL = "https://shop.example/orders"


class Visitor:
    """A browser on one link. `fields` holds the hidden fields of the last page."""

    def __init__(self, application, url):
        self.http = Client(application)
        self.url = url
        self.fields = {}

    def get(self, **options):
        return self._read(self.http.get(self.url, **options))

    def post(self, action, **fields):
        data = {**self.fields, "action": action, **{name.replace("line_", "line-"): v for name, v in fields.items()}}
        response = self.http.post(self.url, data=data)
        return self.get() if response.status_code == 303 else self._read(response)

    def unlock(self, code="sw1a1aa"):
        """Enter the postal code, and keep a form token even if the page offers no form."""
        text = self.post("unlock", postal_code=code)
        if cookie := self.cookie():
            self.fields["csrf"] = CustomerLinks(base_url=URL, keys=(KEY,)).sign("form", cookie.value)
        return text

    def cookie(self):
        return self.http.get_cookie(COOKIE, path=urlsplit(self.url).path)

    def _read(self, response):
        self.response = response
        self.fields |= dict(re.findall(r'name="(csrf|form)" value="(\w+)"', response.text))
        return " ".join(ParsedPage(response.text).text.replace("\N{MULTIPLICATION SIGN}", "x").split())
