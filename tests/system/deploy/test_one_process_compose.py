"""Static checks of the small Compose file, and its documented commands as plain processes. Docker is not required."""

import re
import shlex
from contextlib import closing
from http.client import HTTPConnection

import pytest
import yaml

from orderwright.application.pipeline.settings.startup_settings import Settings
from tests.kit.docs.page import Page
from tests.kit.paths import ROOT
from tests.kit.program import Program
from tests.kit.servers.postgres import ACCEPT_DATA_LOSS_ENV
from tests.kit.waiting import await_that
from tests.system.deploy import services
from tests.system.deploy.manifests import is_command, is_setting

DIRECTORY = ROOT / "deploy" / "one-process"
COMPOSE = yaml.safe_load((DIRECTORY / "docker-compose.yml").read_text())
ORDERWRIGHT = COMPOSE["services"]["orderwright"]
POSTGRES = COMPOSE["services"]["postgres"]


def test_the_file_has_only_postgres_and_one_unprivileged_process():
    assert COMPOSE["services"].keys() == {"orderwright", "postgres"}
    assert (DIRECTORY / ORDERWRIGHT["build"] / "Dockerfile").exists()
    assert is_command(ORDERWRIGHT["command"])
    assert all(map(is_setting, ORDERWRIGHT["environment"]))
    assert int(ORDERWRIGHT["stop_grace_period"].removesuffix("s")) > Settings().grace_s + 10
    for key in ("read_only", "cap_drop", "security_opt", "tmpfs"):
        assert ORDERWRIGHT[key] == services.SERVICES["worker"][key]
    volumes = {mount.partition(":")[0] for mount in ORDERWRIGHT["volumes"] + POSTGRES["volumes"]}
    assert volumes - {"./settings"} == COMPOSE["volumes"].keys()


def test_the_database_without_a_password_has_no_network_and_other_ports_stay_on_loopback():
    assert POSTGRES["network_mode"] == "none"
    assert all(port.startswith("127.0.0.1:") for port in ORDERWRIGHT["ports"])
    socket_directory = ORDERWRIGHT["environment"]["ORDERWRIGHT_DATABASE_URL"].rpartition("host=")[2]
    assert f"socket:{socket_directory}" in ORDERWRIGHT["volumes"]


def test_no_file_changes_the_major_version_under_an_existing_volume():
    assert POSTGRES["image"] == "postgres:18"
    assert services.SERVICES["postgres"]["image"] == "${POSTGRES_IMAGE:-postgres:17}"


@pytest.mark.process
def test_the_documented_commands_start_an_installation(tmp_path, empty_database):
    """The test's database and directories replace the volumes. Variables replace the answers to `init`."""
    environment = {
        "ORDERWRIGHT_CONFIG": str(tmp_path / "settings" / "orderwright.toml"),
        "ORDERWRIGHT_DATABASE_URL": empty_database,
        "ORDERWRIGHT_WEB_PROXY": re.search(r":-(.*)}", ORDERWRIGHT["environment"]["ORDERWRIGHT_WEB_PROXY"])[1],
    }
    assert environment.keys() == ORDERWRIGHT["environment"].keys()
    program = Program(tmp_path, environment | ACCEPT_DATA_LOSS_ENV)
    answers = {
        "ORDERWRIGHT_PAYMENT_SERVICE": "http://127.0.0.1:9",
        "ORDERWRIGHT_CARRIER_SERVICE": "manual",
        "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
        "ORDERWRIGHT_MAIL_SERVICE": "none",
        "ORDERWRIGHT_RISK_SERVICE": "none",
    }
    prefix = "$ docker compose run --rm orderwright "
    installation = Page("docs/operations/docker-compose.md").blocks("console")[0]
    commands = [line for line in installation.splitlines() if line.startswith(prefix)]
    assert len(commands) == 3
    for line in commands:
        result = program.call(*shlex.split(line.removeprefix(prefix)), stdin=b"a long test password\n", **answers)
        assert result.code == 0, result.err

    port_file = tmp_path / "port"
    arguments = [word.replace("0.0.0.0", "127.0.0.1") for word in ORDERWRIGHT["command"]]
    with program.running(*arguments, "--port", "0", "--port-file", str(port_file)) as process:
        await_that(lambda: port_file.exists() and port_file.read_text(), within_s=60)
        await_that(lambda: is_healthy(int(port_file.read_text())), interval_s=0.1)
        assert process.stop().code == 0


def is_healthy(port):
    with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        connection.request("GET", "/healthz")
        return connection.getresponse().status == 200
