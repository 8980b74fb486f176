"""`orderwright dlq` against a real database."""

import base64
import hashlib
import json
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import psycopg
import pytest
from typer.testing import CliRunner, Result

from orderwright import OrderProducer
from orderwright.application.pipeline.ports.dead_letters import RejectedMessage
from orderwright.entrypoints.cli.dlq_actions import parse_rate
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.cli.signals import Stopper
from orderwright.infrastructure.messaging.broker import connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.postgres.dead_letters import PostgresDeadLetters
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.postgres.stores import make_dead_letter_store
from tests.kit.program import order_line

UNSAFE_TEXT = "\x1b[2J\x9b31m\u202eevil"


@dataclass
class DlqCli:
    """Runs `orderwright dlq` commands and stores dead letters in one database."""

    dsn: str
    dead_letter_store: PostgresDeadLetters

    def call(self, *arguments: str, stdin: bytes = b"") -> Result:
        environment = {"DATABASE_URL": self.dsn, "ORDERWRIGHT_LOG_LEVEL": "error", "COLUMNS": "300"}
        return CliRunner().invoke(app, ["dlq", *arguments], input=stdin, env=environment)

    def data(self, *arguments: str) -> Any:
        return json.loads(self.call(*arguments, "--json").stdout)

    def add_message(self, body: bytes = b"{", reason: str = "body: is no JSON", **changes: Any) -> int:
        digest = hashlib.sha256(body).hexdigest()
        values = {"origin": "ow_orders", "message_id": digest[:9], "headers": {"content-type": "application/json"}}
        return self.dead_letter_store.add(
            RejectedMessage(reason=reason, body=body, size=len(body), sha256=digest, **{**values, **changes})
        )


@pytest.fixture
def dlq(database: str) -> Iterator[DlqCli]:
    store = PostgresStore(database)
    yield DlqCli(database, make_dead_letter_store(store))
    store.close()


def test_list_shows_origin_and_escaped_reason_but_no_body(dlq: DlqCli) -> None:
    dlq.add_message(b"secret 4111", reason=f"{UNSAFE_TEXT} at 17")
    dlq.add_message(b"{other", reason="no JSON at 18", origin="ow_risk")
    result = dlq.call("list")
    assert result.exit_code == 0
    assert "ow_orders" in result.stdout
    assert "\\x1b[2J" in result.stdout
    for unsafe in ("\x1b", "\x9b", "\u202e", "secret"):
        assert unsafe not in result.stdout
    assert [row["id"] for row in dlq.data("list")] == [2, 1]
    assert [row["id"] for row in dlq.data("list", "queue=ow_risk", "reason~json")] == [2]
    assert "secret" not in json.dumps(dlq.data("list"))


def test_list_names_the_command_that_decrypts_a_reason(dlq: DlqCli) -> None:
    with psycopg.connect(dlq.dsn) as connection:
        connection.execute(
            "INSERT INTO dead_letters (kind, reason, origin, order_id, step, part, ordinal)"
            " VALUES ('run', 'status 500: [encrypted note]', 'worker', 'o1', 'risk', 0, 1)"
        )
    dlq.add_message()
    assert "`orderwright dlq show 1`" in dlq.call("list").stderr
    assert dlq.call("list", "kind=message").stderr == ""
    assert dlq.call("list", "--json").stderr == ""


def test_tables_say_what_a_job_does_and_json_keeps_its_key(dlq: DlqCli) -> None:
    with psycopg.connect(dlq.dsn) as connection:
        connection.execute(
            "INSERT INTO dead_letters (kind, reason, origin, order_id, step, part, ordinal)"
            " SELECT 'run', 'timeout', 'worker', 'o1', 'notify', 0, unnest(ARRAY[3000001, 4000019])"
        )
    _, unknown, refund = dlq.call("list", "step=notify").stdout.splitlines()
    assert "email the customer" in unknown
    assert "notify o1 email about refund 1" in " ".join(refund.split())
    assert [(row["ordinal"], "job" in row) for row in dlq.data("list")] == [(4_000_019, False), (3_000_001, False)]
    attention = CliRunner().invoke(app, ["attention", "list"], env={"DATABASE_URL": dlq.dsn})
    assert "Could not email about refund 1" in attention.stdout


def test_doctor_counts_the_dead_letters(dlq: DlqCli) -> None:
    dlq.add_message()
    result = CliRunner().invoke(app, ["doctor", "--json"], env={"DATABASE_URL": dlq.dsn})
    [finding] = [entry for entry in json.loads(result.stdout) if entry["check"] == "dead letters"]
    assert (finding["state"], finding["why"]) == ("warn", "1")
    assert finding["fix"] == "review the dead letters with `orderwright dlq list`"


def test_list_is_paginated_and_groups_count_by_cause(dlq: DlqCli) -> None:
    with psycopg.connect(dlq.dsn) as connection:
        connection.execute(
            "INSERT INTO dead_letters (kind, reason, origin, body_sha256)"
            " SELECT 'message', 'no JSON at ' || n + 1000, 'ow_orders', n::text FROM generate_series(1, 1200) AS n"
        )
    first = dlq.call("list", "--limit", "700", "--output", "jsonl")
    ids = [json.loads(line)["id"] for line in first.stdout.splitlines()]
    assert ids == list(range(1200, 500, -1))
    assert "100 of 1200 dead letters shown; pass --before 1101 for the next page" in dlq.call("list").stderr
    assert [row["id"] for row in dlq.data("list", "--before", "3")] == [2, 1]
    [group] = dlq.data("groups")
    assert (group["letters"], group["where"]) == (1200, "ow_orders")
    assert len(dlq.data("list", f"group={group['group']}", "--limit", "2000")) == 1200


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["list", "stpe=void"], "stpe: unknown field; did you mean step?"),
        (["list", "since=soon"], "since: 'soon' is neither an age"),
        (["retry", "1"], "--reason is required"),
        (["retry", "step=void", "--reason", "x"], "add --all-matching"),
        (["retry", "--reason", "x"], "specify dead letter IDs"),
        (["retry", "1", "--rate", "5/s", "--reason", "x"], "require --all-matching"),
        (["discard", "--all-matching", "--reason", "x", "--rate", "fast"], "expected a rate such as 50/s"),
        (["discard", "--all-matching", "--reason", "x"], "pass --yes"),
        (["resolve", "1", "--reason", "x"], "--happened with --reference"),
        (["edit", "1", "--reason", "x"], "use --file"),
    ],
)
def test_usage_errors_are_reported_and_change_nothing(dlq: DlqCli, arguments: list[str], message: str) -> None:
    dlq.add_message()
    result = dlq.call(*arguments)
    assert result.exit_code == 2, result.stderr
    assert message in result.stderr
    assert [row["state"] for row in dlq.data("list", "state=any")] == ["open"]


def test_show_includes_retry_preview_and_advice(dlq: DlqCli) -> None:
    dead_letter_id = dlq.add_message(b"{" + UNSAFE_TEXT.encode())
    result = dlq.call("show", str(dead_letter_id))
    for text in ("would be rejected again", "orderwright dlq edit 1", "body: is no JSON"):
        assert text in result.stdout
    assert "\x1b" not in result.stdout
    assert dlq.data("show", str(dead_letter_id))["retry_would"]["would_run"] is False
    assert dlq.call("show", "99").exit_code == 3


def test_the_preview_rejects_an_order_whose_id_has_other_content(dlq: DlqCli) -> None:
    with OrderProducer.connect(dlq.dsn) as producer:
        producer.submit(order_line(1))
    for body in (order_line(1, note="changed"), order_line(1), order_line(2)):
        dlq.add_message(body)
    conflict, duplicate, new = (dlq.data("show", number)["retry_would"] for number in "123")
    assert (conflict["would_run"], duplicate["would_run"], new["would_run"]) == (False, True, True)
    assert "already exists with different content" in conflict["outlook"]
    with psycopg.connect(dlq.dsn) as connection:
        assert connection.execute("SELECT count(*) FROM events").fetchone() == (1,)
    edited = dlq.call("edit", "3", "--file", "-", "--reason", "a valid body", stdin=order_line(1, note="changed"))
    assert edited.exit_code == 0, edited.stderr


def test_the_preview_rejects_an_order_that_the_payment_provider_cannot_charge(dlq: DlqCli, monkeypatch) -> None:
    monkeypatch.setenv("ORDERWRIGHT_PAYMENT_SERVICE", "none")
    dlq.add_message(order_line(1))
    assert dlq.data("show", "1")["retry_would"]["would_run"] is False


def test_edited_message_is_retried_and_recorded_in_history(dlq: DlqCli) -> None:
    dead_letter_id = dlq.add_message(order_line(1)[:-1])
    refused = dlq.call("edit", str(dead_letter_id), "--file", "-", "--reason", "typo", stdin=b"{}")
    assert refused.exit_code == 3
    assert "are invalid" in refused.stderr
    edited = dlq.call("edit", str(dead_letter_id), "--file", "-", "--reason", "a brace", "--retry", stdin=order_line(1))
    assert edited.exit_code == 0, edited.stderr
    assert "letter 2 is the edited copy of dead letter 1" in edited.stderr
    assert "sent to ow_orders" in edited.stderr
    with connect(BrokerSettings(url="pgmq://", dsn=dlq.dsn)).publisher() as publisher:
        assert publisher.depth("ow_orders") == 1
    result = dlq.data("show", "2")
    assert (result["state"], result["original_of"]) == ("retried", 1)
    assert [(row["type"], row["note"]) for row in dlq.data("show", "1")["history"]] == [("MessageEdited", "a brace")]


def test_edit_accepts_large_messages_up_to_the_queue_limit(dlq: DlqCli) -> None:
    dlq.add_message()
    for length, code, message in ((2_700_000, 3, "more than 2621440"), (2_000_000, 0, "letter 2 is the edited")):
        body = order_line(1).ljust(length)
        edited = dlq.call("edit", "1", "--file", "-", "--reason", "fixed", stdin=body)
        assert (edited.exit_code, message in edited.stderr) == (code, True), edited.stderr
    [copy] = dlq.dead_letter_store.get([2])
    assert copy.body == order_line(1).ljust(2_000_000)


def test_show_advises_resubmitting_a_truncated_message(dlq: DlqCli) -> None:
    dlq.add_message(b"x" * 3_000_000)
    assert "resubmit it" in dlq.data("show", "1")["advice"]


def test_bulk_actions_honor_filters_and_dry_run(dlq: DlqCli) -> None:
    for number in range(30):
        dlq.add_message(b"{%d" % number, reason="no JSON" if number % 3 else "too long")
    dry = dlq.call("discard", "--all-matching", "reason~JSON", "--dry-run")
    assert "would discard 20 dead letters" in dry.stderr
    preview = dlq.call("retry", "--all-matching", "reason~long", "--dry-run", "--limit", "4")
    assert "showing 4 of 10 dead letters" in preview.stderr
    result = dlq.call("discard", "--all-matching", "reason~JSON", "--reason", "a test", "--yes", "--rate", "1000/s")
    assert result.exit_code == 0, result.stderr
    assert "discard: 20 of 20 dead letters processed, 0 skipped" in result.stderr
    assert len(dlq.data("list")) == 10
    back = dlq.call("restore", "--all-matching", "--limit", "5", "--reason", "not these", "--yes")
    assert "restore: 5 of 5 dead letters processed" in back.stderr
    assert len(dlq.data("list", "state=discarded")) == 15


@pytest.mark.parametrize(("first_origin", "retried"), [("ow_orders", [4, 3, 2, 1]), ("elsewhere", [4, 3, 2])])
def test_a_resumed_action_ends_at_the_original_limit(dlq: DlqCli, monkeypatch, first_origin, retried) -> None:
    for number in range(6):
        dlq.add_message(b"{%d" % number, origin="ow_orders" if number else first_origin)
    interrupts = iter([False, False, True])
    monkeypatch.setattr(Stopper, "wait", lambda *_: next(interrupts, False))
    result = dlq.call("retry", "--all-matching", "--limit", "4", "--rate", "1/s", "--reason", "fixed", "--yes")
    assert result.exit_code == 130
    dlq.call(*shlex.split(result.stderr.partition("to resume: orderwright dlq ")[2]), "--yes")
    assert [row["id"] for row in dlq.data("list", "state=retried")] == retried


def test_partial_success_exits_with_code_4(dlq: DlqCli) -> None:
    dlq.add_message(b"{1", origin="elsewhere")
    dlq.add_message(b"{2")
    result = dlq.call("retry", "1", "2", "--reason", "again")
    assert result.exit_code == 4
    assert "letter 1: the message came from 'elsewhere', which is not an Orderwright queue" in result.stderr
    assert "letter 2: sent to ow_orders" in result.stderr


def test_export_includes_full_body_and_warns_about_personal_data(dlq: DlqCli) -> None:
    dlq.add_message(b"\x00\xff" + UNSAFE_TEXT.encode())
    exported = dlq.call("export")
    [line] = exported.stdout.splitlines()
    found = json.loads(line)
    assert base64.b64decode(found["body_base64"]) == b"\x00\xff" + UNSAFE_TEXT.encode()
    assert found["body_is_whole"] is True
    assert "personal data" in exported.stderr
    assert "\x1b" not in exported.stdout


@pytest.mark.parametrize(
    ("text", "rate"), [("50/s", 50.0), ("600/min", 10.0), ("3600/h", 1.0), ("7", 7.0), (None, None)]
)
def test_rate_is_converted_to_per_second(text: str | None, rate: float | None) -> None:
    assert parse_rate(text) == rate


@pytest.mark.parametrize("text", ["", "0", "-1/s", "nan", "inf/s", "5/fortnight", "1e9"])
def test_invalid_rate_is_rejected(text: str) -> None:
    with pytest.raises(Usage):
        parse_rate(text)
