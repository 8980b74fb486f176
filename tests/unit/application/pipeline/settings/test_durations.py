"""Duration settings accept a unit wherever they can be set, and numbers keep their meaning."""

import pytest

from orderwright.application.pipeline.settings.editor import assign
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.runtime_settings import validate_overrides
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.errors import CommandRefused, Misconfigured
from tests.kit.program import Program

SHOP = {"platform": "woocommerce", "url": "https://shop.example"}


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("90s", 90), ("15m", 900), ("15min", 900), ("1.5h", 5400), ("30d", 2_592_000), ("30", 30), ("1e3", 1000)],
)
def test_a_duration_has_the_same_value_in_a_file_and_in_the_environment(tmp_path, text, seconds):
    file = tmp_path / "orderwright.toml"
    file.write_text(f'backorder_wait_s = "{text}"\nretries.mail.give_up_after_s = "{text}"')
    settings, _ = load(environment={"ORDERWRIGHT_PICK_WITHIN_S": text}, file=file)
    assert settings.backorder_wait_s == settings.pick_within_s == settings.retries["mail"].give_up_after_s == seconds


def test_every_duration_setting_accepts_a_unit():
    expected = {name: 120 for name in Settings.model_fields if name.endswith("_s")}
    settings = Settings.model_validate(dict.fromkeys(expected, "2m"))
    assert settings.model_dump(include=set(expected)) == expected
    expected = {name: 2 for name in Settings.model_fields if name.endswith("_days")}
    assert Settings.model_validate(dict.fromkeys(expected, "48h")).model_dump(include=set(expected)) == expected
    expected = {name: 120 for name in ShopSettings.model_fields if name.endswith("_s")}
    assert ShopSettings(**SHOP, **dict.fromkeys(expected, "2m")).model_dump(include=set(expected)) == expected


@pytest.mark.parametrize(
    ("name", "text", "problem"),
    [
        ("grace_s", "2 weeks", "such as 90s, 15m"),
        ("grace_s", "1M", "such as 90s, 15m"),
        ("grace_s", "1h30m", "such as 90s, 15m"),
        ("grace_s", "-5m", "such as 90s, 15m"),
        ("payment_poll_interval_s", "1h", "less than or equal to 900"),
        ("return_window_days", "36h", "fractional part"),
    ],
)
def test_an_unclear_or_excessive_duration_is_refused(name, text, problem):
    with pytest.raises(Misconfigured, match=f"{name} .*{problem}"):
        load({name: text}, environment={})


def test_a_live_setting_is_stored_in_seconds_so_that_earlier_releases_can_read_it():
    values = assign(assign({}, "backoff_cap_s", "15m"), "retries.mail.give_up_after_s", "1d")
    assert validate_overrides(Settings(), values) == {
        "backoff_cap_s": 900,
        "retries": {"mail": {"give_up_after_s": 86_400}},
    }
    with pytest.raises(CommandRefused, match="sweep_s"):
        validate_overrides(Settings(), {"sweep_s": True})


def test_a_flag_accepts_a_unit_and_json_shows_seconds(tmp_path):
    program = Program(tmp_path, {"ORDERWRIGHT_LEASE_S": "1m"})
    assert program.call("config", "show", "--json").json()["lease_s"] == 60
    assert "grace_s (flag): Input should be less than" in program.call("worker", "--drain-timeout", "200d").err
    assert "required settings" in program.call("worker", "--drain-timeout", "2m").err
    assert program.call("worker", "--drain-timeout", "soon").code == 2
