"""Check the settings page against the settings model and run their commands."""

import re
from pathlib import Path

import pytest
from pydantic import BaseModel

from orderwright.application.pipeline.settings.loader import PREFIX, load
from orderwright.application.pipeline.settings.shipping_settings import (
    ProductSettings,
    SenderSettings,
    WarehouseSettings,
)
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from tests.kit.docs.command_runner import command_runner
from tests.kit.docs.page import Page

REFERENCE = Page("docs/reference/settings.md")
SCALING = Page("docs/operations/scaling.md")
LIVE = REFERENCE.text.partition("\n## Live settings\n")[2]
ONLY_LIVE = {"paused", "rates", "intake_open"}
ROW = re.compile(r"^\| (`[a-z_]+`(?:, `[a-z_]+`)*) \| (?:`(.+?)`)? ?\|", re.MULTILINE)


def documented(text: str) -> dict[str, str]:
    """Return the settings in the tables, with their documented defaults."""
    return {name: default for names, default in ROW.findall(text) for name in re.findall(r"[a-z_]+", names)}


def test_reference_lists_every_setting_with_its_default() -> None:
    listed = documented(REFERENCE.text)
    defaults, origins = load(environment={})
    assert set(listed) == set(origins)
    given = {f"{PREFIX}{name.upper()}": default for name, default in listed.items() if default}
    assert load(environment=given)[0] == defaults
    assert all(getattr(defaults, name) in (None, "", (), {}) for name, default in listed.items() if not default)


@pytest.mark.parametrize(
    ("model", "page", "heading"),
    [
        (ProductSettings, REFERENCE, "Products"),
        (SenderSettings, REFERENCE, "Warehouse addresses"),
        (WarehouseSettings, REFERENCE, "Warehouses"),
        (ShopSettings, Page("docs/reference/shops.md"), "Settings"),
    ],
)
def test_the_manual_lists_every_key_of_a_table(model: type[BaseModel], page: Page, heading: str) -> None:
    section = page.text.split(f"# {heading}\n")[1].split("\n#")[0]
    first_column = " ".join(re.findall(r"(?m)^\| (`.*?) \|", section))
    assert set(re.findall(r"\w+", first_column)) == set(model.model_fields)


@pytest.mark.parametrize("service", ["payment", "carrier", "warehouse", "risk", "mail"])
def test_reference_lists_every_built_in_service(service: str) -> None:
    name = f"{service}_service"
    [constraint] = type(load(environment={})[0]).model_fields[name].metadata
    built_in = re.findall(r"(?<=[(|])[a-z]+(?=\|)", constraint.pattern)
    [row] = re.findall(rf"(?m)^\| `{name}` \|(.*)", REFERENCE.text)
    assert set(re.findall(r"`([a-z]+)`", row)) == set(built_in)


@pytest.mark.process
def test_live_settings_commands_succeed_and_restore_the_state(tmp_path: Path, database: str) -> None:
    with command_runner(tmp_path, database) as runner:
        runner.run('orderwright settings set sweep_s=1 rates.mail=50 --reason "set before"')
        with runner.assert_state_restored():
            output = runner.run_pages(REFERENCE)
        runner.run(*SCALING.shell_blocks_under("Concurrency and bottlenecks"))
        assert runner.json("settings", "get", "rates")["value"] == {"mail": 50, "payment": 40}
    assert "carrier's maintenance until 14:00" in output


@pytest.mark.process
def test_a_live_change_is_validated_and_reported_by_doctor(tmp_path: Path, database: str) -> None:
    with command_runner(tmp_path, database) as runner:
        code, _, error = runner.call("settings", "set", "attempts=500", "backof_s=1", "--reason", "test")
        assert code == 3
        assert "attempts: Input should be less than or equal to 100" in error
        assert "did you mean backoff_s?" in error
        runner.run("orderwright settings set intake_open=false --reason stocktaking")
        assert "closed since" in runner.run("orderwright doctor || true")
        assert "intake_open" in runner.run("orderwright settings diff")
        runner.run("orderwright settings rollback 0 --reason undo --dry-run")
        runner.run("orderwright settings watch --until 1")


def test_the_page_lists_all_live_settings(tmp_path: Path, database: str) -> None:
    with command_runner(tmp_path, database) as runner:
        live = {row["setting"] for row in runner.json("settings", "get")}
    assert set(re.findall(r"(?m)^\| `([a-z_]+)` \|", LIVE)) == live
    assert set(documented(LIVE)) == live - ONLY_LIVE
