"""Run the procedures of the manual's page on personal data."""

import json
import re
import secrets
import subprocess
from pathlib import Path
from textwrap import dedent

import pytest
from psycopg.conninfo import make_conninfo

from tests.integration.application.back_office.privacy.legacy_data import DOWNGRADE_TO_SCHEMA_1
from tests.kit.docs.page import FENCE, Page

PAGE = Page("docs/operations/personal-data.md")
PRUNE = PAGE.span("orderwright customers prune").removeprefix("orderwright ")
ENCRYPT = PAGE.span("orderwright customers encrypt").removeprefix("orderwright ")


@pytest.fixture
def follow(site, monkeypatch, tmp_path):
    """Return a function that runs a section's commands and applies its settings, with replacements in their text."""
    monkeypatch.chdir(tmp_path)

    def run_command(line):
        command = re.search(r"orderwright ([^>]+)", line)
        output = site.run(command[1]).stdout if command else ""
        script = line.replace(command[0], "cat ") if command else line
        subprocess.run(["sh", "-c", script], input=output, text=True, check=True)

    def run(title, *replacements):
        section = PAGE.text.split(f"\n## {title}\n")[1].split("\n## ")[0]
        for old, new in replacements:
            section = section.replace(old, new)
        for language, block in FENCE.findall(section):
            if language == "toml":
                Path("orderwright.toml").write_text(dedent(block))
                site.run("customers export c-77")  # every stage of a rotation can read the data
            else:
                for line in dedent(block).splitlines():
                    run_command(line)

    return run


@pytest.fixture
def roles(site):
    prefix = f"ow_{secrets.token_hex(4)}_"
    names = [prefix + kind for kind in ("writer", "projector", "reader", "keys")]
    database = site.database
    site.sql(";".join(f"CREATE ROLE {name} LOGIN PASSWORD '{name}'" for name in names))
    yield prefix
    site.restore(database)
    site.sql(f"DROP OWNED BY {', '.join(names)} CASCADE; DROP ROLE {', '.join(names)}")


@pytest.mark.usefixtures("without_master_key")
def test_export_and_erasure_work_with_a_rotated_master_key_and_a_keys_role(site, follow, roles, monkeypatch):
    guests = [site.order("WEB-1001"), site.order("ADA", email="ada@example.org"), site.order("EARLIER")]
    site.deliver(site.order("C", customer_id="c-77"), site.order("KEPT"), *guests)
    damaged = site.reject('{"customer_id": "c-77"')
    site.erase("--order EARLIER")
    follow("Master key", ("/etc/orderwright/", ""))
    settings = Path("orderwright.toml")
    settings.write_text(re.sub(rf"{PAGE.span('previous_master_key_file')} = .*\n", "", settings.read_text()))
    with monkeypatch.context() as old_key:
        old_key.setenv("ORDERWRIGHT_MASTER_KEY_FILE", "master_key")
        site.run("customers export c-77", code=3)

    writer, keys = (
        make_conninfo(site.database, user=roles + kind, password=roles + kind) for kind in ("writer", "keys")
    )
    Path("keys_url").write_text(keys)
    grants = f"migrate grants --writer ow_writer --projector ow_projector --reader ow_reader {PAGE.span('--keys')}"
    site.run(grants.replace(" ow_", f" {roles}"))
    monkeypatch.setenv("ORDERWRIGHT_KEYS_URL_FILE", "keys_url")
    site.restore(writer)
    follow("GDPR access requests", ("--dead-letter 12", f"--dead-letter {damaged}"))
    export = json.loads(Path("c-77.json").read_text())
    assert (len(export["orders"]), len(export["messages_that_were_never_orders"])) == (1, 1)
    follow("GDPR erasure")
    site.run(PRUNE)
    assert site.readable_orders() == {"KEPT"}
    monkeypatch.delenv("ORDERWRIGHT_KEYS_URL_FILE")
    assert "cannot access the customer keys" in site.run("customers export c-77", code=3).stderr


@pytest.mark.parametrize("name", ["master_key", "master_key_2"])
def test_the_commands_never_overwrite_a_master_key(site, follow, name):
    site.deliver(site.order("C", customer_id="c-77"))
    Path(name).write_text("in use")
    with pytest.raises(subprocess.CalledProcessError):
        follow("Master key", ("/etc/orderwright/", ""))
    assert Path(name).read_text() == "in use"


def test_orders_of_the_first_release_are_erased_after_their_encryption_also_after_a_restore(site):
    site.deliver(site.order("OLD", customer_id="c-77"), encrypted=False)
    site.sql(f"SET session_replication_role = replica; {DOWNGRADE_TO_SCHEMA_1}")
    backup = site.backup()
    site.run(ENCRYPT)
    site.erase("c-77")
    assert site.readable_orders() == set()
    site.restore(backup)
    assert "run `orderwright customers encrypt`" in site.erase("--again", code=4)
    site.run(ENCRYPT)
    site.erase("--again")
    assert site.readable_orders() == set()


def test_every_section_with_commands_is_run_here():
    sections = [section.partition("\n")[0] for section in PAGE.text.split("\n## ") if "```" in section]
    assert set(sections) == set(re.findall(r'follow\("([^"]+)"', Path(__file__).read_text()))
