"""Tests that a file-backed broker URL is re-read for each connection, so passwords rotate without a restart."""

import random
import re
from pathlib import Path
from urllib.parse import urlencode

import pytest
from psycopg.conninfo import conninfo_to_dict

from orderwright.application.pipeline.ports.messaging import Outbound
from orderwright.application.support.files.secret_files import FileText
from orderwright.domain.errors import BrokerUnavailable
from orderwright.infrastructure.messaging.broker import connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from tests.kit.contracts.inbox import TIMEOUT_S, Inbox
from tests.kit.waiting import await_that


def pgmq_url(dsn: str, **changes: str) -> str:
    return "pgmq://?" + urlencode({**conninfo_to_dict(dsn), **changes})


def check_rotation(path: Path, before: str, after: str) -> None:
    """Check that the same publisher and consumer fail with the URL `before` and then connect with `after`."""
    path.write_text(before)
    broker = connect(BrokerSettings(url=FileText.read(path)))
    queue, inbox = f"ow_test_{random.randrange(10**9)}", Inbox()
    consumer = broker.consumer([queue], on_unreadable=inbox.reject)
    with broker.publisher() as publisher:
        consumer.start(inbox.accept)
        with pytest.raises(BrokerUnavailable):
            publisher.publish([Outbound(queue=queue, body=b"1")])
        path.write_text(after)
        publisher.publish([Outbound(queue=queue, body=b"2")])
        await_that(lambda: inbox.bodies() == [b"2"], within_s=TIMEOUT_S)
        assert consumer.stop(TIMEOUT_S)
        publisher.drop(queue)


def test_rotated_rabbitmq_password_is_used_for_the_next_connection(rabbitmq: str, tmp_path: Path) -> None:
    check_rotation(tmp_path / "broker", re.sub(r":[^:@/]+@", ":retired@", rabbitmq), rabbitmq)


def test_rotated_pgmq_url_is_used_for_the_next_connection(module_database: str, tmp_path: Path) -> None:
    check_rotation(tmp_path / "broker", pgmq_url(module_database, dbname="nowhere"), pgmq_url(module_database))


@pytest.mark.parametrize(
    ("before", "invalid"),
    [
        ("amqps://u:old@mq:5671/v", "amqp://u:new@mq:5672/v"),
        ("pgmq://u:old@db/q", "pgmq://u:n%zzew@db/q"),
        ("amqps://u:old@mq:5671/v", "amqps://u:ne"),
        ("pgmq://u:old@db/q", "pgmq://"),
    ],
)
def test_rotated_url_is_ignored_if_invalid_or_of_another_scheme(tmp_path: Path, before: str, invalid: str) -> None:
    path = tmp_path / "broker"
    path.write_text(before)
    settings = BrokerSettings(url=FileText.read(path))
    path.write_text(invalid)
    assert settings.current_url == before
    rotated = before.replace("old", "new")
    for content in (rotated, invalid):
        path.write_text(content)
        assert settings.current_url == rotated
