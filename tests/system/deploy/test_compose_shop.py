"""A shop's own modules and producers work with the top-level Compose file. Its services run as ordinary processes."""

import os
import secrets
import shutil
import subprocess
import sys
from pathlib import Path

import psycopg
import pytest
from hatchling.builders.wheel import WheelBuilder
from psycopg.conninfo import make_conninfo

from orderwright.infrastructure.postgres import grants
from tests.kit.docs.page import Page, run_script
from tests.kit.paths import ROOT
from tests.kit.postgres.projections import execute
from tests.kit.program import Program
from tests.kit.waiting import await_that
from tests.system.deploy.services import SERVICES, drop_roles, load_script
from tests.system.installed.environment import write

pytestmark = pytest.mark.process


def test_the_projector_updates_a_custom_projection_with_the_sample_order(tmp_path: Path, database: str) -> None:
    def service(name: str, url: str) -> Program:
        """Keep only the variables that name files, because the others name hosts of the installation."""
        folder = write(tmp_path / name, files | {"database_url": url})
        (folder / "work").mkdir()
        shutil.copy(ROOT / "examples/daily_revenue.py", folder / "work")
        variables = SERVICES[name]["environment"].items()
        paths = {key: str(folder / Path(value).name) for key, value in variables if value.startswith("/")}
        return Program(folder / "work", paths)

    files = {
        "broker_url": "memory://",
        "master_key": secrets.token_hex(24),
        "orderwright.toml": 'projections = ["daily_revenue:DailyRevenue"]\n',
    }
    assert service("migrate", database).call(*SERVICES["migrate"]["command"]).code == 0
    login = f"ow_projector_{secrets.token_hex(4)}"
    with psycopg.connect(database) as connection:
        connection.execute(f"CREATE ROLE {login} LOGIN PASSWORD 'p'")
    try:
        grants.grant(database, {"projector": login})
        orders = (ROOT / "deploy/compose/orders.jsonl").read_bytes()
        assert service("cli", database).call("submit", "-", stdin=orders).code == 0
        projector = service("projector", make_conninfo(database, user=login, password="p"))
        with projector.running(*SERVICES["projector"]["command"]):
            advanced = "SELECT 1 FROM checkpoints WHERE name = 'daily_revenue' AND position > 0"
            await_that(lambda: execute(database, advanced), within_s=60)
        assert execute(database, f"SELECT has_table_privilege('{login}', 'daily_revenue', 'INSERT')") == [(True,)]
    finally:
        drop_roles(database, [login])


def test_the_manual_prints_the_generated_logins_with_the_published_ports(tmp_path: Path) -> None:
    script = load_script("make_secrets")
    script.SECRETS_DIR = tmp_path
    for name in ("postgres", "rabbitmq", *script.LOGINS):
        (tmp_path / name).mkdir()
    script.main()
    fake_docker = 'docker() { if [ "$2" = port ]; then echo "127.0.0.1:4$4"; else cat "writer/${6##*/}"; fi; }\n'
    commands = [line for line in Page("docs/operations/docker-compose.md").console_commands() if "compose port" in line]
    broker_url, database_url = (run_script(fake_docker + command, tmp_path).stdout for command in commands)
    assert broker_url == f"amqp://orderwright:{(tmp_path / 'owner/broker_password').read_text()}@127.0.0.1:45672//"
    assert database_url.startswith("postgresql://ow_writer:")
    assert database_url.endswith("@127.0.0.1:45432/orderwright")


@pytest.mark.night  # creates a virtual environment with pip
def test_the_image_gets_the_dependencies_of_the_shop_but_keeps_its_installed_versions(tmp_path: Path) -> None:
    def add(packages: str) -> subprocess.CompletedProcess[str]:
        command = ["sh", ROOT / "deploy/compose/add_shop_packages.sh", tmp_path / "venv", shop]
        variables = {**os.environ, "SHOP_PACKAGES": packages, "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path)}
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=False, timeout=120)

    for name, version in (("erp", "1.0"), ("erp", "2.0"), ("tax", "1.0")):
        files = {"pyproject.toml": f'[project]\nname = "{name}"\nversion = "{version}"', f"{name}.py": f"V = {version}"}
        list(WheelBuilder(str(write(tmp_path / name / version, files))).build(directory=str(tmp_path)))
    shop = write(tmp_path / "shop", {"rules.py": "import erp, tax; print(erp.V, tax.V)"})
    subprocess.run([sys.executable, "-m", "venv", tmp_path / "venv"], check=True)

    assert add("").returncode == 0
    assert add("erp==1.* tax>=1").returncode == 0
    assert "conflict" in add("erp==2.0").stderr
    assert subprocess.check_output([tmp_path / "venv/bin/python", "-m", "rules"], text=True) == "1.0 1.0\n"
