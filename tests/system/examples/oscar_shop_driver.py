"""Run the django-oscar example and Orderwright as processes, and use them as customers and staff do."""

import os
import re
import shutil
import signal
import socket
import sqlite3
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection
from http.cookies import SimpleCookie
from pathlib import Path
from urllib.parse import urlencode

import psycopg

from orderwright import Client, NotFound
from tests.kit.docs.page import run
from tests.kit.paths import ROOT
from tests.kit.postgres.backups import GUIDE, run_script
from tests.kit.program import Program
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that

SETTINGS = {
    "ORDERWRIGHT_PAYMENT_SERVICE": "none",
    "ORDERWRIGHT_REPAID_BY": "storefront",
    "ORDERWRIGHT_CARRIER_SERVICE": "manual",
    "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
    "ORDERWRIGHT_RISK_SERVICE": "none",
    "ORDERWRIGHT_MAIL_SERVICE": "none",
    "ORDERWRIGHT_WEBHOOK_ALLOWED_NETWORKS": "127.0.0.0/8",
    "ORDERWRIGHT_LEASE_S": "4",
}
ADDRESS = {"first_name": "Test", "last_name": "Customer", "line1": "1 Test St", "line4": "Leeds", "postcode": "LS1 1AA"}
PRODUCT_IDS = {"CUP-BLUE": 1, "MUG": 2}
WAIT_S = 90


class OscarShop(ExitStack):
    """Both systems. Leaving the `with` block ends their processes."""

    def __init__(self, folder: Path, database: str, shop_database: str):
        super().__init__()
        self.folder = folder
        self._shop_database = shop_database
        self._port, self._api_port = reserve_port(), reserve_port()
        environment = {**SETTINGS, "DATABASE_URL": database, "ORDERWRIGHT_OUTBOX_URL": shop_database}
        self._program = Program(folder, environment)
        self._python_path = os.pathsep.join([str(folder), str(ROOT / "src")])
        shutil.copytree(ROOT / "examples/oscar_shop/shop", folder / "shop")

    def start(self):
        (self.folder / "media").mkdir()
        url = f"http://127.0.0.1:{self._port}"
        endpoint = self.staff(f"webhooks add {url}/webhooks/orderwright/ --event '*' --json").json()
        scopes = "--scope read --scope submit --scope orders --scope payments --scope warehouse"
        token = self.staff(f"tokens create storefront {scopes}").out.strip()
        api_url = f"http://127.0.0.1:{self._api_port}"
        self._environment = {
            **os.environ,
            "DJANGO_SETTINGS_MODULE": "shop.settings",
            "SHOP_DATABASE_URL": self._shop_database,
            "SHOP_WEBHOOK_SECRET": endpoint["secret"],
            "ORDERWRIGHT_API_URL": api_url,
            "ORDERWRIGHT_API_TOKEN": token,
        }
        self.start_oscar()
        self.start_orderwright()
        self.client = self.enter_context(Client.connect(api_url, token=token))
        self._database = self.enter_context(psycopg.connect(self._shop_database, autocommit=True))
        self._clerk = Browser(self._port)
        self._clerk.post("/dashboard/login/", {"username": "staff@shop.example", "password": "password"})

    def start_oscar(self):
        log = self.folder / "oscar.log"
        server = Path(__file__).with_name("oscar_shop_server.py")
        with log.open("ab") as file:
            self._oscar = subprocess.Popen(
                [sys.executable, server, str(self._port)],
                cwd=self.folder,
                env={**self._environment, "PYTHONPATH": self._python_path},
                stdout=file,
                stderr=file,
            )
        self.callback(self._oscar.wait)
        self.callback(self._oscar.kill)
        await_that(lambda: _answers(self._port) or self._oscar.poll() is not None, within_s=WAIT_S)
        assert self._oscar.poll() is None, log.read_text(encoding="utf-8")

    def kill_oscar(self):
        self._oscar.kill()
        self._oscar.wait()

    def start_orderwright(self):
        self._orderwright = self.enter_context(self._program.running("run", "--port", str(self._api_port)))
        await_server(self._api_port)

    def kill_orderwright(self):
        self._orderwright.stop(signal.SIGKILL)

    def back_up_orderwright(self):
        url = self._program.environment["DATABASE_URL"]
        run_script(GUIDE.shell_blocks_under("Dump")[0], self.folder, DATABASE_URL=url)

    def restore_orderwright(self, server):
        """Replace Orderwright's database with the backup, as the manual says. Orderwright stays stopped."""
        self.kill_orderwright()
        url = self.enter_context(server.empty_database())
        run_script(GUIDE.shell_blocks_under("Restore a dump")[0], self.folder, DATABASE_URL=url)
        self._program.environment["DATABASE_URL"] = url
        self.staff("migrate up")
        self.staff("recover --yes")
        self.staff("resume")
        self.staff("broker setup --take-over")

    def staff(self, command, code=0):
        """Run a command of Orderwright's CLI."""
        return run(self._program, command, code)

    def manage(self, *arguments):
        """Run a management command of the shop."""
        command = [sys.executable, "-m", "django", *arguments]
        environment = {**self._environment, "PYTHONPATH": self._python_path}
        subprocess.run(command, cwd=self.folder, env=environment, check=True, timeout=WAIT_S)

    def buy_three(self, sku):
        """Check out, and return the order's number once its parcel can ship."""
        number = self.check_out(sku)
        self.await_parcel(number)
        return number

    def check_out(self, sku):
        """Buy three units as a guest, and return the order's number."""
        browser = Browser(self._port)
        browser.post(f"/basket/add/{PRODUCT_IDS[sku]}/", {"quantity": 3})
        browser.post("/checkout/", {"username": "customer@example.com", "options": "anonymous"})
        browser.post("/checkout/shipping-address/", ADDRESS)
        browser.get("/checkout/shipping-method/")
        assert browser.post("/checkout/preview/", {"action": "place_order"}) == "/checkout/thank-you/"
        [(number,)] = self.query("SELECT max(number) FROM order_order")
        return number

    def await_parcel(self, number):
        def can_ship():
            with suppress(NotFound):
                return any(parcel.status == "picking" for parcel in self.client.get_order(number).parcels)

        await_that(can_ship, lambda: self.client.get_order(number), within_s=WAIT_S, interval_s=0.1)

    def act(self, number, form, *, times=1):
        """Submit a form of Oscar's order page, and return the messages that the page then shows."""
        path = f"/dashboard/orders/{number}/"
        token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', self._clerk.get(path))[1]
        for _ in range(times):
            self._clerk.post(path, {**form, "csrfmiddlewaretoken": token})
        return " ".join(re.findall(r'(?s)class="alertinner.*?</div>', self._clerk.get(path)))

    def shipping_event(self, number, code, quantity, *, reference="", times=1):
        [(line,)] = self.query(
            "SELECT l.id FROM order_line l JOIN order_order o ON o.id = order_id WHERE number = %s", number
        )
        form = {"line_action": "create_shipping_event", "shipping_event_type": code, "reference": reference}
        return self.act(number, {**form, "selected_line": line, f"selected_line_qty_{line}": quantity}, times=times)

    def payment_event(self, number, code, amount, *, times=1):
        form = {"order_action": "create_order_payment_event", "payment_event_type": code, "amount": amount}
        return self.act(number, form, times=times)

    def cancel(self, number):
        return self.act(number, {"order_action": "change_order_status", "new_status": "Cancelled"})

    def refund_at_provider(self, number, amount):
        """Refund without the shop, as in the provider's own dashboard."""
        with closing(sqlite3.connect(self.folder / "payments.sqlite3")) as ledger, ledger:
            ledger.execute("INSERT INTO payments VALUES (?, ?, 'refund', ?)", (f"manual-{number}", number, amount))

    def at_provider(self, number, kind):
        with closing(sqlite3.connect(self.folder / "payments.sqlite3")) as ledger:
            rows = ledger.execute("SELECT amount FROM payments WHERE number = ? AND kind = ?", (number, kind))
            return sum(amount for (amount,) in rows)

    def query(self, statement, *parameters):
        return self._database.execute(statement, parameters).fetchall()

    def webhooks(self, options=""):
        return self.staff(f"webhooks deliveries --limit 1000 --json {options}").json()

    def count_answered_webhooks(self):
        return (self.folder / "oscar.log").read_text(encoding="utf-8").count('/webhooks/orderwright/ HTTP/1.1" 204')

    @contextmanager
    def paused(self, number, step, cause):
        """Run the staff command `cause`, and pause the shop's refund at this step while the block runs."""
        pipe = self.folder / f"{number}.{step}"
        os.mkfifo(pipe)
        descriptor = os.open(pipe, os.O_RDWR)
        try:
            self.staff(cause)
            await_that(lambda: not pipe.exists(), f"the refund of {number} reaches {step}", within_s=WAIT_S)
            yield
        finally:
            os.close(descriptor)


class Browser:
    """A visitor of the shop, with cookies."""

    def __init__(self, port):
        self._port = port
        self._cookies = SimpleCookie({"csrftoken": "a" * 32})

    def get(self, path):
        return self._request("GET", path, None)[1]

    def post(self, path, form):
        """Submit a form, and return the address to which the shop redirects."""
        response, text = self._request("POST", path, urlencode(form))
        assert response.status == 302, text
        return response.headers["Location"]

    def _request(self, method, path, body):
        headers = {
            "Cookie": self._cookies.output([], header="", sep=";"),
            "Content-Type": "application/x-www-form-urlencoded",
            "X-CSRFToken": self._cookies["csrftoken"].value,
        }
        with closing(HTTPConnection("127.0.0.1", self._port, timeout=WAIT_S)) as connection:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            for cookie in response.headers.get_all("Set-Cookie", ()):
                self._cookies.load(cookie)
            return response, response.read().decode()


def await_server(port):
    await_that(lambda: _answers(port), within_s=WAIT_S)


def _answers(port):
    with socket.socket() as connection:
        return connection.connect_ex(("127.0.0.1", port)) == 0
