"""Check the commands, settings, users and policies in `docs/operations/rabbitmq.md`."""

import json
import re
from pathlib import Path

import pytest

from orderwright.application.settings.startup_settings import PREFIX, Settings
from orderwright.entrypoints.bootstrap import broker_definitions
from orderwright.entrypoints.bootstrap.broker_admin import read_passwords
from tests.docs.page import Page, run_script

PAGE = Page("docs/operations/rabbitmq.md")


@pytest.mark.e2e
def test_examples_run_in_order(tmp_path: Path, database: str) -> None:
    """Run against pgmq. RabbitMQ-specific behavior is covered by the messaging tests."""
    run_script("\n".join(PAGE.blocks("sh")), tmp_path, DATABASE_URL=database)
    definitions = json.loads((tmp_path / "definitions.json").read_text())
    assert len(definitions["users"]) == len(definitions["permissions"]) == 7
    passwords = read_passwords(
        tmp_path / "passwords", {entry["name"].removeprefix("orderwright-") for entry in definitions["users"]}
    )
    assert not any(password in str(definitions) for password in passwords.values())


def test_documented_settings_exist() -> None:
    documented = set(re.findall(rf"{PREFIX}([A-Z_]+)=", PAGE.text))
    assert documented
    assert {name.lower() for name in documented} <= set(Settings.model_fields)


def test_every_user_and_policy_is_documented() -> None:
    definitions = broker_definitions(vhost="/", nodes=3, max_length=100_000, passwords=None)
    rows = set(re.findall(r"^\| `([a-z]+)` \|", PAGE.text, re.MULTILINE))
    assert rows == {"setup", "worker", "relay", "intake", "keeper", "producer", "doctor"}
    assert {str(entry["name"]) for entry in definitions["policies"]} <= set(
        re.findall(r"`(orderwright-[a-z]+)`", PAGE.text)
    )
