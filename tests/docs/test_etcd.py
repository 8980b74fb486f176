"""Check the settings, commands and etcd flags in `docs/operations/etcd.md`."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest
from typer.testing import CliRunner

from orderwright.application.settings.startup_settings import load
from orderwright.entrypoints.bootstrap.lease_and_settings_stores import etcd
from orderwright.entrypoints.cli.registry import app
from tests.docs.page import Page

PAGE = Page("docs/operations/etcd.md")


def test_example_settings_create_an_etcd_client(tmp_path: Path) -> None:
    (block,) = PAGE.blocks("ini")
    environment = dict(line.split("=", 1) for line in block.splitlines())
    settings, origins = load(environment=environment, file=None)
    assert [name for name, origin in origins.items() if origin == "environment"] == [
        name.removeprefix("ORDERWRIGHT_").lower() for name in environment
    ]
    without_files = settings.model_copy(update={"etcd_ca": None, "etcd_cert": None, "etcd_key": None})
    etcd(without_files).close()


def test_documented_commands_exist() -> None:
    commands = re.findall(r"^orderwright (\w+) (\w+)(.*)$", "".join(PAGE.blocks("sh")), re.MULTILINE)
    assert len(commands) == 3
    for group, name, arguments in commands:
        result = CliRunner().invoke(app, [group, name, "--help"], env={"COLUMNS": "200", "TERM": "dumb"})
        assert result.exit_code == 0, f"{group} {name}"
        assert all(option in result.output for option in re.findall(r"--\w+", arguments))


@pytest.mark.skipif(shutil.which("etcd") is None, reason="etcd is not installed (Debian: apt install etcd-server)")
def test_documented_etcd_flags_exist() -> None:
    (start,) = [block for block in PAGE.blocks("sh") if block.startswith("etcd --name")]
    etcd_help = subprocess.run(["etcd", "--help"], capture_output=True, text=True, check=False, timeout=30)
    flags = re.findall(r" (--[a-z-]+)", start)
    assert len(flags) > 15
    assert [flag for flag in flags if f"{flag} " not in etcd_help.stdout + etcd_help.stderr] == []
