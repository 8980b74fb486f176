"""The shop's code cannot end a command without an error by calling `sys.exit()` while it is loaded."""

import pytest

from tests.kit.servers.ports import reserve_port

pytestmark = pytest.mark.process

CONSTRUCTORS = """
import sys
from orderwright import Projection, Table, events, handles

class Risk:
    def __init__(self):
        sys.exit()

class Report(Projection):
    name = "report"
    version = 1
    rows = Table("report_rows", {"id": "text"}, key=["id"])

    def __init__(self):
        sys.exit()

    @handles(events.OrderPlaced)
    def placed(self, envelope, batch):
        pass
"""


@pytest.fixture
def start(program, simulator):
    def call(command, **settings):
        options = [f"--port={reserve_port()}"] if command == "run" else []
        return program.call(command, *options, ORDERWRIGHT_GATEWAY_URL=simulator.url, **settings)

    return call


@pytest.mark.parametrize(
    ("command", "setting"),
    [
        ("run", "CUSTOM_STEPS"),
        ("worker", "CUSTOM_STEPS"),
        ("worker", "HOLD_RULE"),
        ("worker", "WAREHOUSE_RULE"),
        ("worker", "RISK_SERVICE"),
        ("projector", "PROJECTIONS"),
    ],
)
def test_an_exit_during_the_import_is_a_startup_error(program, start, command, setting):
    (program.folder / "shop.py").write_text("import sys\nsys.exit()")
    result = start(command, **{f"ORDERWRIGHT_{setting}": "shop:code"})
    assert result.code != 0
    assert "sys.exit() was called while shop was imported" in result.err
    assert "shop.py, line 2" in result.err


def test_an_exit_in_the_settings_of_django_is_a_startup_error(program, start):
    (program.folder / "site_settings.py").write_text("import sys\nsys.exit(0)")
    result = start("worker", ORDERWRIGHT_CUSTOM_STEPS="shop:code", DJANGO_SETTINGS_MODULE="site_settings")
    assert result.code != 0
    assert "site_settings.py, line 2" in result.err


@pytest.mark.parametrize(
    ("command", "setting", "path"),
    [("worker", "RISK_SERVICE", "shop:Risk"), ("projector", "PROJECTIONS", "shop:Report")],
)
def test_an_exit_in_a_constructor_is_a_startup_error(program, start, command, setting, path):
    (program.folder / "shop.py").write_text(CONSTRUCTORS)
    result = start(command, **{f"ORDERWRIGHT_{setting}": path})
    assert result.code != 0
    assert f"{path} cannot be loaded: SystemExit" in result.err
