"""Run the adapter, its test, the check and the stock import of the guide to warehouse services."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.kit.docs.page import Page, run_script
from tests.kit.paths import ROOT

PAGE = Page("docs/how-to/warehouse-service.md")
FURTHER_TESTS = """
from datetime import UTC, datetime

from depot_stock import import_stock

from orderwright.commands import CancelOrder


@pytest.fixture
def pipeline(orderwright_pipeline):
    orderwright_pipeline.receive_stock("CUP", 10)
    orderwright_pipeline.client.submit(ORDER)
    orderwright_pipeline.run_until_idle()
    return orderwright_pipeline


def test_a_cancellation_charges_the_box_that_had_left(pipeline, sandbox):
    sandbox.ship(PICK, {"CUP": 1})
    pipeline.client.execute(CancelOrder("WEB-1"))
    pipeline.run_until_idle(ship=False)
    assert (pipeline.client.get_order("WEB-1").captured, sandbox.find_order(reference=PICK)["state"]) == (1000, "cancelled")


def test_a_stock_report_includes_the_units_of_open_picks(pipeline, sandbox):
    import_stock(pipeline.client, {"CUP": 11}, datetime.now(UTC))
    sandbox.ship(PICK, {"CUP": 3})
    assert call_back(pipeline).captured == 3000
    assert [level.on_hand for level in pipeline.client.get_stock("CUP").warehouses] == [8]


def test_a_sku_with_a_space_is_shipped(orderwright_pipeline, sandbox):
    orderwright_pipeline.receive_stock("TEA 1", 10)
    orderwright_pipeline.client.submit(ORDER | {"lines": [{"sku": "TEA 1", "quantity": 3, "amount": 3000}]})
    orderwright_pipeline.run_until_idle()
    assert sandbox.find_order(reference=PICK)["contents"]["items"] == [{"sku": "TEA 1", "quantity": 3}]
    sandbox.ship(PICK, {"TEA 1": 3})
    assert call_back(orderwright_pipeline).captured == 3000
"""


@pytest.fixture
def project(tmp_path):
    PAGE.write_files(tmp_path)
    shutil.copy(ROOT / "examples" / "depot_sdk.py", tmp_path)
    return tmp_path


@pytest.mark.process
def test_the_guides_test_passes_in_a_new_project(project):
    with (project / "test_depot.py").open("a", encoding="utf-8") as file:
        file.write(FURTHER_TESTS)
    result = subprocess.run(
        [sys.executable, "-m", "pytest", "-Werror", f"--basetemp={project / 'temp'}"],
        cwd=project,
        env={**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert "4 passed" in result.stdout


@pytest.mark.process
def test_the_guides_adapter_passes_the_check(project):
    [check] = PAGE.blocks("sh")
    result = run_script(check.replace("PYTHONPATH=.", f"PYTHONPATH=.:{ROOT / 'src'}"), project)
    states = re.findall("^(ok|skip|fail) ", result.stdout, re.MULTILINE)
    assert ("fail" in states, states.count("ok") >= 7) == (False, True), result.stdout
