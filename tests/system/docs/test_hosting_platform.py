"""Follow "Deploy to a hosting platform": only variables, one port, 20 connections, and a new directory per process."""

import json
import re
import shlex
import shutil
import tomllib
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from urllib.parse import urlencode, urlsplit

import psycopg
import pytest
from packaging.requirements import Requirement

from orderwright import Client, outbox
from orderwright.entrypoints.web.customer.app import MAX_FORM_BYTES
from tests.kit.docs.page import Page, run, run_script
from tests.kit.paths import ROOT
from tests.kit.postgres import backups
from tests.kit.postgres.backups import count_events, execute
from tests.kit.program import Program, order_line
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

PAGE = Page("docs/operations/hosting-platform.md")
PROCFILE = dict(line.split(": ", 1) for line in PAGE.blocks("yaml")[0].splitlines())
PIN_DEPENDENCIES, MAKE_KEYS, SET_UP, ERASE, RECOVER = PAGE.blocks("sh")
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
STAFF_HOST = "admin.shop.example"
PASSWORD = "seven blue cups on a shelf"


class Platform:
    """Runs each process in a new directory, with the page's variables."""

    def __init__(self, directories):
        self._directories = directories
        self.variables = {}
        lines = self.shell(MAKE_KEYS).stdout + PAGE.blocks("ini")[0]
        self.variables = dict(line.split("=", 1) for line in lines.splitlines())

    def shell(self, script, *, typed=""):
        directory = self._directories.mktemp("process")
        own_tmp = partial(re.sub, "^/tmp/|(?<= )/tmp/", f"{directory}/")
        variables = {name: own_tmp(value) for name, value in self.variables.items()}
        return run_script(f"{{\n{own_tmp(script)}\n}} <<< {shlex.quote(typed)}", directory, **variables)

    def program(self):
        return Program(self._directories.mktemp("process"), self.variables)

    @contextmanager
    def web(self):
        port = reserve_port()
        command = re.sub(r"--host \S+", "--host 127.0.0.1", PROCFILE["web"]).replace("$PORT", str(port))
        with self.program().running(*shlex.split(command)[1:]) as process:
            process.await_output("listening")
            await_that(lambda: status(port, STAFF_HOST, "/healthz") == 200, within_s=60, interval_s=0.1)
            yield port
            result = process.stop()
        assert result.code == 0, result.err


@pytest.fixture
def platform(hosted_database, simulator, tmp_path_factory):
    platform = Platform(tmp_path_factory)
    platform.variables |= {
        "DATABASE_URL": hosted_database.dsn,
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_SERVICE_TOKEN": "t" * 32,
    }
    execute(hosted_database.admin_dsn, f"ALTER ROLE {hosted_database.owner} CONNECTION LIMIT 20")
    yield platform
    execute(hosted_database.admin_dsn, f"ALTER ROLE {hosted_database.owner} CONNECTION LIMIT -1")


def status(port, host, path, *, body=None, visitor="192.0.2.1"):
    """Send a request as the platform's proxy does, and return its status."""
    headers = {
        "Host": host,
        "Origin": f"https://{host}",
        "X-Forwarded-For": visitor,
        "Content-Type": "application/x-www-form-urlencoded",
    }
    with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request("POST" if body else "GET", path, body, headers)
        return connection.getresponse().status


def await_closed(database, orders):
    await_that(lambda: count_events(database.admin_dsn, "OrderClosed") == orders, within_s=60, interval_s=0.2)


def test_the_constraints_pin_every_dependency_to_the_lock_file_of_the_commit(tmp_path):
    clone = tmp_path / "clone"
    lock = shutil.copytree(ROOT / "requirements", clone / "requirements") / "image.lock"
    locked = re.findall(r"(?m)^(\S+==.*) \\$", lock.read_text())
    commit_all = "git add . && git -c user.name=test -c user.email=test@shop.example commit -qm test"
    commit = run_script(f"git init -q && {commit_all} && git rev-parse HEAD", clone).stdout.strip()
    lock.write_text("amqp==99\n")
    run_script(commit_all, clone)
    [requirements] = PAGE.blocks("text")
    (tmp_path / "requirements.txt").write_text(requirements.replace("COMMIT", commit))

    run_script(PIN_DEPENDENCIES, tmp_path, CLONE=str(clone))

    constraints = tmp_path / re.search(r"(?m)^-c (.+)", requirements)[1]
    pins = [Requirement(line) for line in constraints.read_text().splitlines()]
    assert pins == [Requirement(line) for line in locked]
    assert not any(pin.extras for pin in pins)  # pip refuses extras in constraints
    declared = PROJECT["dependencies"] + PROJECT["optional-dependencies"]["web"]
    assert {Requirement(line).name for line in declared} <= {pin.name for pin in pins}


def test_both_platforms_get_the_same_supported_python():
    version = PAGE.span("3.")
    assert f"Programming Language :: Python :: {version}" in PROJECT["classifiers"]
    assert PAGE.blocks("dockerfile")[0].startswith(f"FROM python:{version}\n")


def test_a_shop_that_shares_the_database_can_connect_during_a_deploy(platform, hosted_database):
    shop_connections, limit = map(int, re.search(r"a shop with (\d+) .* a limit of (\d+)", PAGE.text).groups())
    platform.variables["ORDERWRIGHT_DATABASE_CONNECTIONS"] = str((limit - shop_connections) // 2)
    platform.variables["ORDERWRIGHT_OUTBOX_URL"] = hosted_database.dsn
    with psycopg.connect(hosted_database.direct_dsn) as checkout:
        outbox.create_table(checkout)
    with hosted_database.connection_limit(limit), platform.web(), platform.web(), ExitStack() as shop:
        for number in range(shop_connections):
            checkout = shop.enter_context(psycopg.connect(hosted_database.direct_dsn))
            outbox.submit(checkout, order_line(number))
            checkout.commit()
        await_that(lambda: count_events(hosted_database.admin_dsn, "OrderPlaced") == shop_connections, within_s=60)


@pytest.mark.night
def test_a_shop_installs_takes_orders_and_deploys_again(platform, hosted_postgres, empty_database):
    with psycopg.connect(empty_database) as checkout:
        outbox.create_table(checkout)
    with hosted_postgres.database(migrated=False) as database:
        platform.variables |= {"DATABASE_URL": database.dsn, "ORDERWRIGHT_OUTBOX_URL": empty_database}
        platform.variables.update([PAGE.span("ORDERWRIGHT_DATABASE_CONNECTIONS=").split("=")])
        platform.shell(PROCFILE["release"])
        with platform.web() as port:
            token, findings = platform.shell(f"{SET_UP.strip()} --json || true", typed=PASSWORD).stdout.split("\n", 1)
            failed = {finding["check"] for finding in json.loads(findings) if finding["state"] == "fail"}
            assert failed <= {"fsync", "synchronous_commit", "full_page_writes"}  # the test server is not durable
            run(platform.program(), "stock receive MAIN TEA 100 --delivery D-1")
            with Client.connect(f"http://127.0.0.1:{port}", token=token) as client, ThreadPoolExecutor(8) as threads:
                list(threads.map(client.submit, map(order_line, range(20))))
            assert status(port, STAFF_HOST, "/sign-in", body=urlencode({"name": "ada", "password": PASSWORD})) == 303
            platform.shell(PROCFILE["release"])
            with platform.web():  # the old and the new process overlap
                await_closed(database, 20)
        with psycopg.connect(empty_database) as checkout:
            outbox.submit(checkout, order_line(20))
        with platform.web():
            await_closed(database, 21)
            run(platform.program(), "reconcile")


@pytest.mark.parametrize("has_own_host", [True, False])
def test_one_port_serves_everything_and_limits_each_visitor(platform, has_own_host):
    platform.variables["ORDERWRIGHT_CUSTOMER_RATE_LIMIT"] = "10"
    if not has_own_host:
        platform.variables["ORDERWRIGHT_CUSTOMER_URL"] = Page("docs/how-to/customer-page.md").span("https://admin")
    token = run(platform.program(), "tokens create shop --scope submit --scope read --scope personal-data").out.strip()
    with platform.web() as port, Client.connect(f"http://127.0.0.1:{port}", token=token) as client:
        client.submit(order_line(1))
        _, host, link, *_ = urlsplit(client.get_order("A-1", personal_data=True).status_url)
        base = link.rpartition("/")[0]
        for path in (link, f"{base}/page.css", PAGE.span("/healthz/web")):
            assert status(port, host, path) == 200
        assert status(port, f"{host.upper()}.:443", link) == 200
        assert status(port, host, link, body="x" * MAX_FORM_BYTES) == 413
        for path, body, expected in [
            ("/orders", "", 401),
            ("/api/v1/docs", "", 200),
            ("/webhooks/services", "{}", 400),
        ]:
            assert status(port, STAFF_HOST, path, body=body) == expected
            assert status(port, host, base + path, body=body) == 404

        await_that(lambda: status(port, host, link) == 429)
        assert status(port, host, link, visitor="192.0.2.2") == 200


@pytest.mark.night
def test_the_saved_note_repeats_the_erasures_of_several_shells(platform, hosted_database, hosted_postgres, tmp_path):
    customers = ["c-77", "c-78"]
    orders = b"\n".join(order_line(number, customer_id=name) for number, name in enumerate(customers))
    run(platform.program(), "stock receive MAIN TEA 100 --delivery D-1")
    assert platform.program().call("submit", "-", stdin=orders).code == 0
    with platform.web():
        await_closed(hosted_database, 2)
    backups.run_script(backups.GUIDE.shell_blocks_under("Dump")[0], tmp_path, DATABASE_URL=hosted_database.direct_dsn)

    note = ""
    for customer in customers:
        erased = platform.shell(ERASE.replace("c-77", customer))
        assert "/erasures.jsonl" in erased.stderr
        note += erased.stdout

    def erased_orders():
        return [run(platform.program(), f"orders show A-{n} --json").json()["person"] == "erased" for n in range(2)]

    with hosted_postgres.database(migrated=False) as restored:
        restore = backups.GUIDE.shell_blocks_under("Restore a dump")[0]
        backups.run_script(restore, tmp_path, DATABASE_URL=restored.direct_dsn)
        platform.variables["DATABASE_URL"] = restored.dsn
        platform.shell(PROCFILE["release"])
        assert erased_orders() == [False, False]
        platform.shell(RECOVER, typed=note)
        assert erased_orders() == [True, True]
        assert execute(restored.admin_dsn, "SELECT awaited_confirmation() IS NOT NULL") == [(True,)]
        platform.shell(PAGE.span("orderwright resume"))
        with platform.web():
            assert platform.program().call("submit", "-", stdin=order_line(2)).code == 0
            await_closed(restored, 3)
