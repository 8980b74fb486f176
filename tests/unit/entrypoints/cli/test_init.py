"""`orderwright init`, and the message that lists the missing settings. These tests need no database."""

import grp
import json
import os
import re
import stat
from pathlib import Path

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.new_settings_file import write_settings
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.entrypoints.cli.init import server_commands
from orderwright.workers.alerts.scanner import select_alerts
from tests.kit.program import Program
from tests.kit.servers.easypost import SENDER
from tests.kit.terminal import answer_prompts, orderwright_command

pytestmark = pytest.mark.slow

OFFLINE = ("--payment-service", "stripe", "--carrier-service", "manual", "--warehouse-service", "manual")
OFFLINE += ("--mail-service", "none", "--risk-service", "none")
PROVIDERS = {
    "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
    "ORDERWRIGHT_CARRIER_SERVICE": "easypost",
    "ORDERWRIGHT_MAIL_SERVICE": "smtp://orders@127.0.0.1:9",
    "ORDERWRIGHT_CUSTOMER_URL": "https://orders.shop.example",
}
ADDRESS = {"name": "Shop", "street": "Weg 1", "city": "Berlin", "region": "", "postal_code": "10115", "country": "DE"}
ADDRESS |= {"phone": ""}
MISSING = ["risk_service", "stripe_secret_key", "easypost_api_key", "warehouse_service", "ship_from.MAIN"]
MISSING += ["mail_from", "mail_password"]


@pytest.fixture(autouse=True)
def _no_key(without_master_key):
    """`init` would copy the key from the environment."""


@pytest.fixture
def program(tmp_path):
    return Program(tmp_path, {"ORDERWRIGHT_STRIPE_SECRET_KEY": "sk_test_hunter2"})


def modes(directory: Path) -> dict[str, int]:
    return {file.name: stat.S_IMODE(file.stat().st_mode) for file in directory.glob("*")}


def test_flags_become_a_settings_file_and_secrets_become_private_files(program, tmp_path):
    path = tmp_path / "new" / "shop.toml"
    sender = {**SENDER, "name": 'Tee "Süd" \\ Co', "tax_ids": [{"type": "VAT", "number": "1", "country": "DE"}]}
    result = program.call(
        "init", *OFFLINE, "--config", str(path), "--ship-from", json.dumps({"MAIN": SENDER, "A.1": sender})
    )
    assert result.code == 0, result.err
    assert modes(path.parent) == dict.fromkeys(
        ["shop.toml", "master_key", "customer_link_keys", "stripe_secret_key"], 0o600
    )
    settings, _ = load(environment={}, file=path)
    assert settings.stripe_secret_key.get_secret_value() == "sk_test_hunter2"
    assert settings.ship_from["A.1"].model_dump(mode="json", exclude_unset=True) == sender
    assert "\nshow_personal_data = true\n" in path.read_text()
    assert (settings.auto_approve_returns, settings.optional_emails) == (True, ("delayed", "return_requested"))
    master_key = settings.master_key.get_secret_value()
    assert len(master_key) >= 32
    assert master_key != settings.customer_link_keys.get_secret_value()
    assert not re.search(f"hunter2|{master_key}", path.read_text() + result.out + result.err)
    assert "Save master_key and customer_link_keys" in result.err
    assert f"Next, run:\n  orderwright migrate up --config {path}\n" in result.err


def test_a_named_group_may_read_the_files(program, tmp_path):
    group = grp.getgrgid(os.getgid()).gr_name
    assert program.call("init", *OFFLINE, "--group", group, "--config", "new/shop.toml").code == 0
    assert set(modes(tmp_path / "new").values()) == {0o640}


@pytest.mark.parametrize("name", ["shop.toml", "master_key", "stripe_secret_key"])
def test_an_existing_file_is_kept_and_no_other_is_left(program, tmp_path, name):
    existing = tmp_path / "new" / name
    existing.parent.mkdir()
    existing.write_text("mine")
    result = program.call("init", *OFFLINE, "--config", "new/shop.toml")
    assert result.code != 0
    assert str(existing) in result.err
    assert {file.name: file.read_text() for file in existing.parent.iterdir()} == {name: "mine"}


def test_files_that_cannot_be_read_back_are_removed(tmp_path):
    with pytest.raises(Misconfigured):
        write_settings(tmp_path / "shop.toml", {"master_key": "k" * 32, "mail_password": "a\tb"})
    assert modes(tmp_path) == {}


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        (
            (
                "--mail-service",
                "smtps://me:hunter2@127.0.0.1",
                "--mail-from",
                "a@shop.example",
                "--ship-from",
                json.dumps({"MAIN": SENDER}),
            ),
            "must not contain",
        ),
        (("--database-url", "postgresql://me:hunter2@127.0.0.1/shop"), "contains a password"),
        (("--alert-mail", "staff@shop.example"), "needs an SMTP server"),
        (("--carrier-service", "ups"), "easypost, manual"),
        (("--group", "no such group"), "no such group"),
    ],
)
def test_nothing_is_written_for_a_wrong_flag(program, tmp_path, arguments, problem):
    result = program.call("init", *OFFLINE, *arguments, "--config", "new/shop.toml")
    assert result.code != 0
    assert problem in result.err
    assert "hunter2" not in result.err
    assert not (tmp_path / "new").exists()


@pytest.mark.process
def test_a_terminal_asks_again_after_a_wrong_answer_and_shows_no_secret(tmp_path):
    answers = [
        ("database_url", "postgresql://me:hunter2@127.0.0.1/shop"),
        ("payment_service", ""),
        ("stripe_secret_key", "pk_test_hunter2"),
        ("payment_service", ""),
        ("stripe_secret_key", "sk_test_hunter2"),
        ("warehouse_service", ""),
        ("carrier_service", "manual"),
        ("mail_service", "none"),
        ("alert_mail", ""),
        ("customer_url", "orders.shop.example"),
        ("customer_url", "https://orders.shop.example"),
        ("time_zone", ""),
        *{**ADDRESS, "country": "Germany"}.items(),
        *ADDRESS.items(),
    ]
    screen = answer_prompts(orderwright_command("init", "--risk-service", "rules"), answers, cwd=tmp_path)
    assert "it must start with sk_live_" in screen
    assert "hunter2" not in screen + (tmp_path / "orderwright.toml").read_text()
    settings, _ = load(environment={}, file=tmp_path / "orderwright.toml")
    assert settings.stripe_secret_key.get_secret_value() == "sk_test_hunter2"
    assert (settings.risk_service, settings.customer_url) == ("rules", "https://orders.shop.example")
    assert "must be an ISO 3166 country code" in screen
    assert settings.ship_from["MAIN"].street == "Weg 1"


def test_init_worker_and_doctor_each_list_all_missing_settings_in_one_message(tmp_path):
    program = Program(tmp_path, {**PROVIDERS, "DATABASE_URL": "host=127.0.0.1 port=9"})
    for command, keys in (("init", []), ("worker", ["customer_link_keys", "master_key"])):
        result = program.call(command)
        assert result.code == 3
        assert re.findall(r"(?m)^  ([\w.]+) \(", result.err) == MISSING + keys
        assert "risk_service (none, rules, " in result.err
    [finding] = [row for row in program.call("doctor", "--json").json() if row["check"] == "required settings"]
    assert re.findall(r"[:;] ([\w.]+) \(", finding["why"]) == [*MISSING, "customer_link_keys", "master_key"]


EASYPOST = (*OFFLINE, "--carrier-service", "easypost", "--ship-from", json.dumps({"MAIN": SENDER}))
KEYS = {"ORDERWRIGHT_STRIPE_SECRET_KEY": "sk_test_hunter2", "ORDERWRIGHT_EASYPOST_API_KEY": "EZTKfake"}


@pytest.mark.process
def test_a_terminal_asks_an_easypost_shop_for_its_box_and_its_express_services(tmp_path):
    answers = [
        *((name, "") for name in ("database_url", "alert_mail", "customer_url", "time_zone")),
        ("parcel_size_cm", "12x9x4 in"),
        ("parcel_size_cm", "30 x 20.5 x 10 cm"),
        ("easypost_express_rates", "USPS:Express, UPSDAP:2ndDayAir"),
    ]
    environment = {**KEYS, "PATH": os.environ["PATH"]}
    screen = answer_prompts(orderwright_command("init", *EASYPOST), answers, cwd=tmp_path, env=environment)
    assert "write three numbers in centimeters" in screen
    text = (tmp_path / "orderwright.toml").read_text()
    assert "\nparcel_size_cm = [30.0, 20.5, 10.0]\n" in text
    assert '\neasypost_express_rates = ["USPS:Express", "UPSDAP:2ndDayAir"]\n' in text


@pytest.mark.parametrize(
    ("arguments", "advised"),
    [
        ((), ["parcel_size_cm", "easypost_express_rates"]),
        (
            ("--parcel-size-cm", "30,20,10", "--easypost-express-rates", "USPS,UPSDAP:2ndDayAir"),
            ["easypost_express_rates"],
        ),
        (("--parcel-size-cm", "[30, 20, 10]", "--easypost-express-rates", "USPS:Express"), []),
        (("--carrier-service", "manual"), []),
    ],
)
def test_doctor_warns_without_an_alert_until_the_box_and_the_express_services_are_set(tmp_path, arguments, advised):
    assert Program(tmp_path, KEYS).call("init", *EASYPOST, *arguments, "--config", "new/shop.toml").code == 0
    settings, _ = load(environment={}, file=tmp_path / "new" / "shop.toml")
    with Runtime(settings) as runtime:
        findings = list(health_checks(runtime).recommended_settings())
    assert [(finding.state, finding.fix.split("`")[1]) for finding in findings] == [("warn", name) for name in advised]
    assert select_alerts(findings) == {}


@pytest.mark.parametrize(("arguments", "states"), [((), ["warn"]), (("--ship-from", json.dumps({"MAIN": SENDER})), [])])
def test_doctor_warns_without_an_alert_until_the_shop_has_an_address(program, tmp_path, arguments, states):
    assert program.call("init", *OFFLINE, *arguments, "--config", "new/shop.toml").code == 0
    settings, _ = load(environment={}, file=tmp_path / "new" / "shop.toml")
    with Runtime(settings) as runtime:
        findings = list(health_checks(runtime).customer_messages())
    assert [finding.state for finding in findings] == states
    assert all("[ship_from.MAIN]" in finding.fix for finding in findings)
    assert select_alerts(findings) == {}


def test_init_names_the_settings_that_it_leaves_open_and_each_can_be_appended(program, tmp_path):
    mail = ("--mail-service", "smtp://127.0.0.1:9", "--mail-from", "a@shop.example", "--alert-mail", "b@shop.example")
    assert "ship_from.MAIN" in program.call("init", *OFFLINE, *mail, "--config", "new/shop.toml").err
    mail += ("--ship-from", json.dumps({"MAIN": SENDER}))
    result = program.call("init", *OFFLINE, *mail, "--time-zone", "Pacific/Honolulu", "--config", "new/shop.toml")
    assert "sent at 21:00 in Pacific/Honolulu" in result.err
    path = tmp_path / "new" / "shop.toml"
    path.write_text(path.read_text() + "\n".join(re.findall(r"(?m)^  (\w+ = .+)$", result.err)))
    settings, _ = load(environment={}, file=path)
    assert (settings.alert_hour, settings.mail_language, settings.parcel_size_cm) == (17, "de", (30, 20, 10))
    assert settings.packaging_weight_g == 150


def test_init_gives_no_advice_on_what_is_set_or_unused(program):
    arguments = ("--parcel-size-cm", "30x20x10", "--time-zone", "Asia/Tokyo", "--config", "new/shop.toml")
    result = program.call("init", *OFFLINE, *arguments)
    assert re.findall(r"(?m)^  (\w+) = ", result.err) == ["mail_language", "packaging_weight_g"]


@pytest.mark.parametrize(
    ("service", "has_timer"),
    [("stripe", True), ("none", True), ("http://127.0.0.1:9", True), ("my_shop.payments:Adapter", False)],
)
def test_the_server_commands_omit_the_reconcile_timer_if_it_would_fail_each_night(service, has_timer):
    lines = server_commands(load({"payment_service": service}, environment={})[0], cluster="15-main")
    commands = " ".join(line for line in lines if not line.startswith("#"))
    assert ("orderwright-reconcile.timer" in commands) == has_timer
    assert "orderwright-trial-restore@15-main.timer" in commands
    assert any("`listing`" in line for line in lines) != has_timer
