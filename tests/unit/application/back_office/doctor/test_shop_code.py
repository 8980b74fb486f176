"""Test which differences between the steps and rules of two workers `doctor` reports."""

import sys

import pytest

from orderwright.application.back_office.doctor import shop_code
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.workers.alerts.scanner import select_alerts

MODULE = """
from orderwright import CustomStep

def is_large(order):
    return len(order.lines) > 5

def hold(order):
    return None

erp = CustomStep("erp", before="allocate", when=is_large, run="http://127.0.0.1/secret")
"""
SETTINGS = {"custom_steps": ["compared_code:erp"], "hold_rule": "compared_code:hold"}


@pytest.fixture
def compare(tmp_path, monkeypatch):
    def worker(name, source, settings):
        (tmp_path / name).mkdir()
        (tmp_path / name / "compared_code.py").write_text(source)
        monkeypatch.syspath_prepend(tmp_path / name)
        described = shop_code.describe(Settings.model_validate(settings))
        del sys.modules["compared_code"]
        return name, described

    def compare(source, changes):
        workers = [worker("w1", MODULE, SETTINGS), worker("w2", source, SETTINGS | changes)]
        return list(shop_code.examine(workers, shop_code.workers_by_name(workers)))

    return compare


def test_the_same_code_in_another_directory_is_no_difference(compare):
    assert [finding.state for finding in compare(MODULE, {})] == ["ok"]


@pytest.mark.parametrize(
    ("source", "changes", "setting"),
    [
        pytest.param(MODULE.replace("> 5", "> 6"), {}, "step:erp", id="other condition"),
        pytest.param(MODULE.replace("allocate", "close"), {}, "step:erp", id="other point"),
        pytest.param(MODULE.replace("None", "'check'"), {}, "hold_rule", id="edited rule"),
    ],
)
def test_a_difference_raises_an_alert_that_names_its_setting(compare, source, changes, setting):
    [alert] = select_alerts(compare(source, changes)).values()
    assert alert.why.startswith(f"the workers differ: {setting} is ")
    assert "secret" not in alert.why


@pytest.mark.parametrize(
    ("changes", "name", "worker"),
    [
        ({"custom_steps": []}, "step:erp", "w2"),
        ({"hold_rule": ""}, "hold_rule", "w2"),
        ({"warehouse_rule": "compared_code:hold"}, "warehouse_rule", "w1"),
    ],
)
def test_a_worker_that_lacks_a_name_fails_the_check_and_raises_an_alert(compare, changes, name, worker):
    [finding] = compare(MODULE, changes)
    [alert] = select_alerts([finding]).values()
    assert finding.state == "fail"
    assert f"{name} is missing on {worker}" in alert.why
    assert f"`orderwright rules remove {name}`" in alert.fix
