"""Test loading startup settings: sources, precedence and error messages."""

from pathlib import Path

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.startup_settings import RetrySettings, Settings, WarehouseSettings
from orderwright.domain.errors import Misconfigured
from tests.kit.emails import WAREHOUSE

DEFAULTS = Settings.model_validate({})


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "orderwright.toml"
    path.write_text('batch = 10\nin_flight = 11\nlease_s = 12.5\n[[warehouses]]\nid = "BERLIN"\ncountries = ["DE"]\n')
    return path


def test_defaults_apply_without_configuration() -> None:
    settings, origins = load(environment={}, file=None)
    assert settings == DEFAULTS
    assert set(origins.values()) == {"default"}


def test_flags_override_environment_which_overrides_file(file: Path) -> None:
    environment = {"ORDERWRIGHT_BATCH": "20", "ORDERWRIGHT_IN_FLIGHT": "21"}
    settings, origins = load({"batch": 30, "lease_s": None}, environment=environment, file=file)
    assert (settings.batch, settings.in_flight, settings.lease_s) == (30, 21, 12.5)
    assert [origins[name] for name in ("batch", "in_flight", "lease_s", "sweep_s")] == [
        "flag",
        "environment",
        str(file),
        "default",
    ]


def test_environment_selects_the_settings_file(file: Path) -> None:
    settings, _ = load(environment={"ORDERWRIGHT_CONFIG": str(file)})
    assert settings.warehouses == (WarehouseSettings(id="BERLIN", countries=("DE",)),)


def test_warehouses_are_written_in_one_line_in_the_environment() -> None:
    settings, _ = load(environment={"ORDERWRIGHT_WAREHOUSES": "BERLIN:DE,AT;LEEDS:GB;OSLO"})
    assert [(warehouse.id, warehouse.countries) for warehouse in settings.warehouses] == [
        ("BERLIN", ("DE", "AT")),
        ("LEEDS", ("GB",)),
        ("OSLO", ()),
    ]


def test_prefixed_database_url_overrides_the_unprefixed_one() -> None:
    settings, _ = load(environment={"DATABASE_URL": "postgresql://a", "ORDERWRIGHT_DATABASE_URL": "postgresql://b"})
    assert settings.database_url is not None
    assert settings.database_url.get_secret_value() == "postgresql://b"


def test_secrets_are_not_shown(file: Path) -> None:
    settings, _ = load(
        {"database_url": "postgresql://u:hunter2@h/d", "broker_url": "amqp://u:hunter2@h"}, environment={}
    )
    for shown in (repr(settings), str(settings.model_dump()), settings.model_dump_json()):
        assert "hunter2" not in shown


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"batch": 0}, "batch (flag)"),
        ({"batch": "many"}, "batch (flag)"),
        ({"lease_s": -1}, "lease_s (flag)"),
        ({"lease_s": float("nan")}, "lease_s (flag)"),
        ({"lease_s": float("inf")}, "lease_s (flag)"),
        ({"lease_s": 0.000001}, "lease_s (flag): Input should be greater than or equal to 0.05"),
        ({"stuck_s": 0.01}, "stuck_s (flag)"),
        ({"call_deadline_s": 0.0001}, "call_deadline_s (flag)"),
        ({"backoff_s": 1e-7}, "backoff_s (flag)"),
        ({"log_level": "loud"}, "log_level (flag)"),
        ({"warehouses": ()}, "warehouses (flag)"),
        ({"warehouses": [{"id": "A+B"}]}, "warehouses.0.id (flag): must be 1 to 32 letters"),
        ({"payment_service": "paypal"}, "payment_service (flag): must be stripe, none, an http(s):// URL or"),
        ({"risk_countries": "de"}, "risk_countries.0 (flag): must be a two-letter uppercase country code"),
    ],
)
def test_invalid_value_is_reported_with_its_origin(flags: dict[str, object], message: str) -> None:
    with pytest.raises(Misconfigured) as raised:
        load(flags, environment={})
    assert message in str(raised.value)


def test_all_invalid_values_are_reported_together() -> None:
    with pytest.raises(Misconfigured) as raised:
        load({"batch": 0, "attempts": 0}, environment={})
    assert "batch" in str(raised.value)
    assert "attempts" in str(raised.value)


def test_errors_do_not_reveal_secrets() -> None:
    with pytest.raises(Misconfigured) as raised:
        load({"database_url": ["hunter2"]}, environment={})
    assert "hunter2" not in str(raised.value)


def test_unknown_setting_suggests_the_closest_name(tmp_path: Path) -> None:
    path = tmp_path / "o.toml"
    path.write_text("bach = 3\n")
    with pytest.raises(Misconfigured, match="unknown setting 'bach'; did you mean batch?"):
        load(environment={}, file=path)


@pytest.mark.parametrize("table", ["customer_legal_links", "ship_from.MAIN"])
def test_a_setting_below_a_table_header_gets_the_advice_to_move_it(tmp_path: Path, table: str) -> None:
    path = tmp_path / "o.toml"
    path.write_text(f'[{table}]\ncustomer_translations = "texts"\n')
    with pytest.raises(Misconfigured, match=r"move customer_translations above the first \[table\] header"):
        load(environment={}, file=path)


@pytest.mark.parametrize("text", ["batch = 1\nbatch = 2\n", "batch = \n", "\xff"])
def test_malformed_file_is_reported_by_name(tmp_path: Path, text: str) -> None:
    path = tmp_path / "o.toml"
    path.write_bytes(text.encode("latin-1"))
    with pytest.raises(Misconfigured, match="o.toml"):
        load(environment={}, file=path)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_file_with_a_byte_order_mark_is_read(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "orderwright.toml"
    path.write_bytes("# für später\r\nbatch = 150\r\n".encode(encoding))
    assert load(environment={}, file=path)[0].batch == 150


def test_explicit_settings_file_must_exist(tmp_path: Path) -> None:
    with pytest.raises(Misconfigured, match="no such file"):
        load(environment={}, file=tmp_path / "none.toml")


@pytest.mark.parametrize("value", ["postgresql://h/d\nx", "a\0b"])
def test_a_line_break_in_a_variable_is_refused(value: str) -> None:
    with pytest.raises(Misconfigured, match="ORDERWRIGHT_DATABASE_URL"):
        load(environment={"ORDERWRIGHT_DATABASE_URL": value})


def test_an_empty_list_of_warehouses_is_refused() -> None:
    with pytest.raises(Misconfigured, match="at least one warehouse is required"):
        load(environment={"ORDERWRIGHT_WAREHOUSES": ";"})


def test_settings_are_immutable() -> None:
    with pytest.raises(ValueError, match="frozen"):
        DEFAULTS.batch = 3


def test_warehouses_are_written_in_one_line_in_the_file_too(tmp_path: Path) -> None:
    path = tmp_path / "orderwright.toml"
    path.write_text('warehouses = "BERLIN:DE,AT;LEEDS:GB"\n')
    settings, _ = load(environment={}, file=path)
    assert [warehouse.id for warehouse in settings.warehouses] == ["BERLIN", "LEEDS"]


def test_warehouse_country_must_be_a_code() -> None:
    with pytest.raises(Misconfigured, match=r"warehouses\.0\.countries\.0"):
        load({"warehouses": "BERLIN:GERMANY"}, environment={})


def test_retry_rules_are_parsed_per_service_or_step() -> None:
    text = "payment:attempts=3,backoff_cap_s=7;label:give_up_after_s=60"
    settings, _ = load(environment={"ORDERWRIGHT_RETRIES": text})
    assert settings.retries == {
        "payment": RetrySettings(attempts=3, backoff_cap_s=7.0),
        "label": RetrySettings(give_up_after_s=60.0),
    }


@pytest.mark.parametrize("text", ["paymint:attempts=3", "payment:tries=3", "payment:attempts", "payment:attempts=0"])
def test_invalid_retry_rule_is_rejected(text: str) -> None:
    with pytest.raises(Misconfigured, match="retries"):
        load(environment={"ORDERWRIGHT_RETRIES": text})


def test_missing_file_named_by_the_environment_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(Misconfigured, match="typo.toml: there is no such file"):
        load(environment={"ORDERWRIGHT_CONFIG": str(tmp_path / "typo.toml")})


@pytest.mark.parametrize(
    ("flags", "advice"),
    [
        ({"risk_countries": "BR,UK"}, "write GB"),
        ({"warehouses": "OSLO:NO, SE;YORK:UK"}, "write GB"),
        ({"risk_above": 250.0}, "write 25000"),
        ({"risk_above": "250.00"}, "write 25000"),
        ({"risk_above": 250, "risk_service": "none"}, "has no effect"),
        ({"risk_above": 0, "risk_service": "none"}, "has no effect"),
        ({"risk_other_country": True, "risk_service": "none"}, "has no effect"),
        ({"ship_from": {"main": WAREHOUSE}}, "add an address for MAIN"),
        ({"tracking_urls": "a=https://a.example/{tracking},b=https://b.example/{tracking}"}, "with spaces"),
    ],
)
def test_a_setting_without_its_intended_effect_is_refused(flags: dict[str, object], advice: str) -> None:
    with pytest.raises(Misconfigured, match=advice):
        load({"risk_service": "rules", **flags}, environment={})


def test_a_removed_warehouse_keeps_its_address_for_returns() -> None:
    settings, _ = load({"ship_from": {"MAIN": WAREHOUSE, "OLD": WAREHOUSE}}, environment={})
    assert "OLD" in settings.ship_from


def test_a_flag_can_override_the_risk_rules() -> None:
    environment = {"ORDERWRIGHT_RISK_SERVICE": "rules", "ORDERWRIGHT_RISK_ABOVE": "25000"}
    assert load({"risk_service": "none"}, environment=environment)[0].risk_service == "none"


def test_empty_risk_rules_need_no_risk_service() -> None:
    environment = {"ORDERWRIGHT_RISK_COUNTRIES": "", "ORDERWRIGHT_RISK_OTHER_COUNTRY": "false"}
    assert load(environment=environment)[0] == DEFAULTS


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("projections", '["shop:Revenue"]', ("shop:Revenue",)),
        ("custom_steps", ' ["shop:erp", "shop:engrave"] ', ("shop:erp", "shop:engrave")),
        ("optional_emails", "[]", ()),
        ("easypost_standard_rates", '["USPS:Priority"]', ("USPS:Priority",)),
        ("easypost_duties_paid", '["NO"]', ("NO",)),
    ],
)
def test_a_list_can_be_written_as_json(name: str, text: str, expected: tuple[str, ...]) -> None:
    settings, _ = load(environment={f"ORDERWRIGHT_{name.upper()}": text})
    assert getattr(settings, name) == expected


@pytest.mark.parametrize("text", ["[shop:Revenue]", '["shop:Revenue"', "[1]", "[null]", '[["shop:Revenue"]]'])
def test_an_invalid_json_list_is_refused_by_name(text: str) -> None:
    with pytest.raises(Misconfigured, match=r"projections.* \(environment\)"):
        load(environment={"ORDERWRIGHT_PROJECTIONS": text})


def test_a_setting_that_an_earlier_init_wrote_is_refused_with_the_remedy(tmp_path):
    file = tmp_path / "orderwright.toml"
    file.write_text("reserve_paid_preorders = true\n")
    with pytest.raises(Misconfigured, match="unknown setting 'reserve_paid_preorders'; remove it"):
        load(environment={}, file=file)
