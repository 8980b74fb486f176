"""Who can read, group and filter the encrypted errors of dead letters and the notes of holds."""

import json
import re
import shlex
from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from orderwright import Client, CommandRefused, commands
from orderwright.application.back_office.orders.business_rules import HoldRule
from orderwright.application.pipeline.dead_letters import search
from orderwright.domain import outside
from orderwright.domain.errors import Poison
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard import dead_letters
from orderwright.entrypoints.web.dashboard.roles import Role
from tests.kit.corpus import document
from tests.kit.postgres.projections import catch_up
from tests.kit.postgres.stores import make_key_store
from tests.kit.shop.dead_letters import create_dead_letters
from tests.kit.shop.pipeline import drive
from tests.kit.web.browser import Browser, ParsedPage
from tests.kit.web.users import PASSWORD, add_users

ERRORS = {"o1": "scheme_not_enabled", "o2": "Timeout after 17 s", "o3": "Timeout after 30 s"}
RUNBOOK = Path(__file__).parents[5] / "docs/operations/runbook.md"


@pytest.fixture
def client(database):
    with Client.connect(database, by="test") as client:
        yield client


@pytest.fixture
def sign_in(database, make_dashboard):
    add_users(database, Role.LOOK, Role.OPERATE)

    def sign_in(role, **settings):
        browser = Browser(make_dashboard(**settings))
        browser.sign_in(role, PASSWORD)
        return browser

    return sign_in


@pytest.fixture
def failures(shop, client):
    """Fail one step of three orders. The dead letters 1 to 3 have the errors in `ERRORS`, encrypted."""
    worker = shop.worker(encrypt_note=make_key_store(shop.store).encrypt_note)
    for order_id, error in ERRORS.items():
        client.submit(document(order_id=order_id, customer_id=f"customer-{order_id}"))
        shop.world.faults[outside.AssessRisk] = [Poison(error)] * 3
        count = len(shop.store.dead_letters())
        drive(shop, lambda count=count: len(shop.store.dead_letters()) > count, worker, wake_ready_jobs=True)
    shop.world.faults.clear()
    assert all("[encrypted note]" in reason for (reason,) in shop.store.sql("SELECT reason FROM dead_letters"))


@pytest.fixture
def cli(database, tmp_path):
    environment = {
        "DATABASE_URL": database,
        "COLUMNS": "300",
        "ORDERWRIGHT_SHOW_PERSONAL_DATA": "true",
        "ORDERWRIGHT_ERASURE_LOG_FILE": str(tmp_path / "erasures.jsonl"),
    }

    def call(*arguments):
        result = CliRunner().invoke(app, arguments, env=environment)
        assert result.exit_code == 0, result.output
        return result

    return call


def listed(response):
    return sorted(map(int, re.findall(r'href="/dead-letter/(\d+)"', response.text)))


def apply_filter(browser, text):
    response = browser.post("/filter-dead-letters", {"q": text})
    return browser.get(response.headers["Location"]) if response.status_code == 303 else response


def tables_with(shop, text):
    tables = shop.store.sql("SELECT tablename FROM pg_tables WHERE schemaname = current_schema()")
    return [name for (name,) in tables if text in str(shop.store.sql(f'SELECT t::text FROM "{name}" t'))]


def test_the_cli_groups_and_filters_by_the_error_as_in_the_runbook(failures, shop, cli):
    def ids(*terms):
        return [row["id"] for row in json.loads(cli("dlq", "list", *terms, "--json").stdout)]

    groups = json.loads(cli("dlq", "groups", "--json").stdout)
    assert [(row["letters"], row["example"]) for row in groups] == [
        (2, f"Poison: {ERRORS['o3']}"),
        (1, f"Poison: {ERRORS['o1']}"),
    ]
    assert ids(f"group={groups[0]['group']}") == [3, 2]
    assert ids("reason~scheme_not_enabled") == ids("reason!~timeout") == [1]
    [command] = re.findall(r"^orderwright (dlq retry .*reason~.*)$", RUNBOOK.read_text(), re.MULTILINE)
    cli(*shlex.split(command.replace("--dry-run", "--yes")))
    assert ids("state=retried") == [3, 2]
    assert tables_with(shop, "Timeout after") == []


def test_without_the_master_key_a_filter_does_not_guess_and_says_so(failures, shop, cli):
    shop.store.sql("UPDATE person_keys SET master = 'unknown'")
    assert len(json.loads(cli("dlq", "list", "--json").stdout)) == 3
    for term in ("reason~timeout", "reason!~timeout"):
        result = cli("dlq", "list", term, "--json")
        assert json.loads(result.stdout) == []
        assert "3 dead letters" in result.stderr


def test_the_error_of_an_erased_customer_matches_nothing(failures, shop, cli, client):
    client.execute(commands.CancelOrder("o1", reason="other"))
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    assert "scheme" in cli("dlq", "groups", "state=any").output
    cli("customers", "erase", "customer-o1", "--reason", "request", "--yes")
    assert json.loads(cli("dlq", "list", "reason~scheme", "state=any", "--json").stdout) == []
    assert "scheme" not in cli("dlq", "groups", "state=any").output


def test_an_operator_filters_without_the_text_entering_a_url_or_the_database(failures, shop, sign_in):
    operator = sign_in("operate")
    assert "scheme_not" not in operator.get("/dead-letters").text
    assert "scheme_not_enabled" in operator.get("/dead-letters?reveal=1").text
    assert "scheme_not_enabled" in sign_in("operate", show_personal_data=True).get("/dead-letters").text
    response = operator.post("/filter-dead-letters", {"q": "reason~scheme_not"})
    assert listed(response) == [1]
    page = ParsedPage(response.text)
    assert [url for url in page.links + [form["action"] for form, _ in page.forms] if "scheme" in url] == []
    assert tables_with(shop, "scheme_not") == []
    assert len(shop.store.sql("SELECT 1 FROM web_openings WHERE what LIKE '%%dead letters'")) == 3


def test_a_bulk_action_applies_to_the_decrypted_matches(failures, shop, admin):
    done = admin.confirm(apply_filter(admin, "reason~timeout"), operation="discard", note="tests", count="2")
    assert shop.store.sql("SELECT id FROM dead_letters WHERE state = 'open'") == [(1,)]
    assert not any("timeout" in link for link in ParsedPage(done.text).links)


def test_other_roles_get_the_same_page_for_a_right_and_a_wrong_guess(failures, sign_in, client):
    viewer = sign_in("look", show_personal_data=True)
    assert not re.search(
        "scheme_not|encrypted note", viewer.get("/dead-letters").text + viewer.get("/dead-letter/1").text
    )
    group = client.call("list_dead_letters", personal_data=True).items[0].group
    for right, wrong in (
        ("reason~scheme", "reason~x"),
        ("reason!~scheme", "reason!~x"),
        (f"group={group}", "group=" + "0" * 12),
    ):
        pages = [apply_filter(viewer, text) for text in (right, wrong)]
        assert ParsedPage(pages[0].text).text == ParsedPage(pages[1].text).text
        assert listed(pages[0]) == []
        assert "could not be searched" in pages[0].text
    assert viewer.get("/dead-letters?reveal=1").status_code == 409


def test_the_api_groups_and_filters_by_the_error_only_with_personal_data(failures, client):
    assert [group.count for group in client.call("list_dead_letter_groups").items] == [3]
    timeouts, scheme = client.call("list_dead_letter_groups", personal_data=True).items
    assert (timeouts.count, scheme.count) == (2, 1)
    [found] = client.call("list_dead_letters", group=scheme.id, personal_data=True).items
    assert (found.order_id, found.error) == ("o1", "Poison: scheme_not_enabled")
    assert "scheme" not in str(client.call("list_dead_letters"))
    with pytest.raises(CommandRefused):
        client.call("list_dead_letters", group=scheme.id)


def test_an_order_number_is_a_filter_and_an_invalid_filter_can_be_corrected(failures, admin):
    assert listed(admin.get("/dead-letters?q=o2")) == listed(apply_filter(admin, "#o2")) == [2]
    assert admin.page("/dead-letters?q=colour%3Dred", 409).forms[-1][1]["q"] == "colour=red"


def test_a_retried_dead_letter_shows_the_result_of_the_retry(shop, admin):
    create_dead_letters(shop, outside.AssessRisk, Poison("nonsense"), "o1")
    assert "succeeded" not in admin.follow(admin.submit("/dead-letter/1", "/retry/", note="fixed"))
    drive(shop, lambda: shop.closed("o1"))
    text = admin.page("/dead-letter/1").text
    assert "The retry succeeded" in text
    assert "would" not in text + admin.page("/dead-letters?q=state%3Dretried").text


def test_a_retry_that_a_cancellation_ends_has_not_succeeded(shop, admin, client):
    create_dead_letters(shop, outside.AssessRisk, Poison("nonsense"), "o1")
    admin.submit("/dead-letter/1", "/retry/", note="fixed")
    client.execute(commands.CancelOrder("o1", reason="other"))
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    assert "succeeded" not in admin.page("/dead-letter/1").text


def test_each_hold_shows_its_note_to_those_who_may_see_it(database, client, sign_in, cli):
    client.submit(document(order_id="o1"))
    operator, viewer = (sign_in(role, show_personal_data=True) for role in ("operate", "look"))
    notes = ["Wait for <b>the call</b>", "Check the engraving"]
    for note in notes:
        operator.submit("/order/o1", "/hold/", note=note)
    catch_up(database)
    for path in ("/attention", "/order/o1", "/release/o1"):
        text = operator.page(path).text.partition("Comments and notes")[0]
        assert [note for note in notes if note in text] == notes
        assert "OTHER-2" not in text
        assert not any(note in viewer.get(path).text + sign_in("operate").get(path).text for note in notes[1:])
    assert [hold["note"] for hold in json.loads(cli("orders", "show", "o1", "--json").stdout)["hold_details"]] == notes
    assert "/release/o1?hold=OTHER-2" in operator.page("/attention").links
    operator.submit("/release/o1?hold=OTHER-2", "/release/")
    text = operator.page("/order/o1").text.partition("Comments and notes")[0]
    assert [note for note in notes if note in text] == notes[:1]


def hold_every_order(_order):
    return "needs an export license"


def test_the_reason_of_a_business_rule_is_not_repeated_as_a_note(shop, admin, database):
    shop.policy = replace(shop.policy, hold_rule=HoldRule(f"{__name__}:hold_every_order"))
    shop.place("o1")
    drive(shop, lambda: shop.view("o1").order.holds, shop.worker())
    catch_up(database)
    for path in ("/attention?reveal=1", "/release/o1?reveal=1"):
        assert admin.page(path).text.count("needs an export license") == 1
    assert "Show the notes" not in admin.page("/release/o1").text


def test_a_later_batch_of_a_bulk_action_decrypts_only_the_errors_that_it_needs(failures, shop, admin, monkeypatch):
    monkeypatch.setattr(dead_letters, "FIRST_BATCH_SIZE", 1)
    monkeypatch.setattr(search, "PAGE_SIZE", 1)
    first = admin.confirm(apply_filter(admin, "reason~poison"), operation="discard", note="tests", count="3")
    decrypted = Mock(wraps=search._decrypted)
    monkeypatch.setattr(search, "_decrypted", decrypted)
    form, fields = ParsedPage(first.text).forms[-2]
    admin.post(form["action"], fields)
    assert shop.store.sql("SELECT id FROM dead_letters WHERE state = 'open'") == [(3,)]
    assert decrypted.call_count == 1
