"""Check the commands, settings, paths and SQL of the manual's pages on Docker Compose and Kubernetes."""

import re
import shlex
from pathlib import Path
from textwrap import indent

import psycopg
import pytest
import yaml

from orderwright.infrastructure.postgres import migrate
from tests.kit.docs.page import Page, run_script
from tests.kit.paths import ROOT
from tests.system.deploy.manifests import is_command, is_setting
from tools.containers.installation import ONE_PROCESS, SEPARATE, Layout, blocks

NAMES = ("containers", "docker-compose", "kubernetes", "container-backup", "container-upgrade")
MANUAL = "\n".join(Page(f"docs/operations/{name}.md").text for name in NAMES)
COMPOSE = (ROOT / "docker-compose.yml").read_text(encoding="utf-8")


def documented_commands() -> list[list[str]]:
    """Return the arguments of each `docker compose run ... cli` example."""
    lines = re.findall(r"^\$ docker compose run --rm (?:-T )?cli (.*)$", MANUAL, re.MULTILINE)
    return [shlex.split(line.split(" < ")[0]) for line in lines]


def test_documented_commands_and_settings_exist() -> None:
    assert len(documented_commands()) >= 3
    assert all(is_command(words) for words in documented_commands())
    settings = set(re.findall(r"ORDERWRIGHT_[A-Z_]+", MANUAL)) - {"ORDERWRIGHT_IMAGE", "ORDERWRIGHT_TEST_SERVERS"}
    assert all(is_setting(name) for name in settings), settings


def test_the_readme_repeats_the_commands_of_the_manual() -> None:
    [commands] = Page("README.md").shell_blocks_under("Run with Docker Compose")
    assert indent(commands, "$ ") in Page("docs/operations/docker-compose.md").blocks("console")


@pytest.mark.parametrize("layout", [ONE_PROCESS, SEPARATE], ids=lambda layout: layout.name)
def test_the_container_scenarios_find_their_commands(layout: Layout) -> None:
    """`make containers` takes these blocks from the manual, but it runs only at night."""
    counts = {f"{task} {layout.name}": 1 for task in ("Save the keys of", "Back up", "Upgrade")}
    counts |= {layout.name.capitalize(): 1, f"Restore {layout.name}": 2, "Connect from the host": 1}
    assert {heading: len(blocks(heading)) for heading in counts} == counts


def test_compose_variables_are_documented() -> None:
    variables = set(re.findall(r"\$\{([A-Z_]+)[:-]", COMPOSE)) - {"LOG_LEVEL", "PIP_NO_INDEX"}
    assert {name for name in variables if f"`{name}`" not in MANUAL} == set()


def test_a_new_installation_gets_the_current_postgres_and_no_etcd() -> None:
    [file] = re.findall(r"(?m)^\$ cp -n (\S+) \.env$", MANUAL)
    variables = dict(re.findall(r"(?m)^(\w+)=(.*)$", (ROOT / file).read_text(encoding="utf-8")))
    one_process = (ROOT / "deploy/one-process/docker-compose.yml").read_text(encoding="utf-8")
    assert f"image: {variables['POSTGRES_IMAGE']} " in one_process
    assert variables["COMPOSE_FILE"].split(":") == ["docker-compose.yml", "deploy/compose/without-etcd.yml"]


def test_the_default_images_keep_the_versions_of_existing_volumes() -> None:
    assert "${POSTGRES_IMAGE:-postgres:17}" in COMPOSE
    assert "${RABBITMQ_IMAGE:-rabbitmq:4.3}" in COMPOSE
    assert "BASE=debian:12-slim" in (ROOT / "deploy/compose/etcd/Dockerfile").read_text(encoding="utf-8")


def test_no_backup_command_copies_the_keys() -> None:
    """`make containers` also searches a real backup for the master key."""
    targets = set(re.findall(r'> "\$\{?(BACKUP|KEYS)(?::\?\})?/([\w.]+)"', MANUAL))
    assert {name for directory, name in targets if directory == "BACKUP"} == {"orderwright.dump", "forgotten.jsonl"}
    assert {name for directory, name in targets if directory == "KEYS"} == {"settings.tar", "master_key"}


def test_documented_paths_exist() -> None:
    paths = re.findall(r"`((?:deploy|tools|tests|requirements)/[\w./-]+)`", MANUAL)
    assert paths
    assert all((ROOT / name).exists() for name in paths)


def test_scaler_role_can_query_the_load(empty_database: str) -> None:
    (statements,) = re.findall(r"```sql\n(.*?)```", MANUAL, re.DOTALL)
    migrate.up(empty_database)
    with psycopg.connect(empty_database) as connection:
        connection.execute(statements)
        connection.execute("SET ROLE scaler")
        assert connection.execute("SELECT orderwright_load()").fetchone() == (0,)
        connection.rollback()


def test_the_workflow_takes_its_compose_commands_from_the_manual(tmp_path: Path) -> None:
    """A shell function replaces Docker and prints its arguments."""
    jobs = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text(encoding="utf-8"))["jobs"]
    [script] = [step["run"] for step in jobs["containers"]["steps"] if step.get("id") == "manual"]
    for name in ("docs", "deploy"):
        (tmp_path / name).symlink_to(ROOT / name)
    calls = run_script(f'docker() {{ echo "$@"; }}; export -f docker; {script}', tmp_path).stdout.splitlines()
    assert (tmp_path / ".env").exists()
    assert calls[0].startswith("compose up")
    assert [call.partition(" cli ")[2].split() for call in calls[1:]] == documented_commands()
