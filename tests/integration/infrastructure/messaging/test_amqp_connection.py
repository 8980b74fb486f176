"""The connection to RabbitMQ does not depend on the private names of py-amqp."""

import re
import subprocess
import sys
from pathlib import Path

import amqp

PROGRAM = r"""
from amqp import spec
from orderwright.infrastructure.messaging.amqp_connection import Connection

connection = Connection()
assert not hasattr(connection, "_METHODS")
connection.on_inbound_method(0, spec.Connection.Blocked, b"\x00\x0a\x00\x3c\x0blow on disk", None)
assert connection.blocked_reason == "low on disk"
connection.on_inbound_method(0, spec.Connection.Unblocked, b"\x00\x0a\x00\x3d", None)
assert connection.blocked_reason is None
"""


def test_a_process_starts_and_names_an_alarm_after_amqp_renames_its_private_names(tmp_path):
    (tmp_path / "amqp").mkdir()
    for module in Path(amqp.__file__).parent.glob("*.py"):
        renamed = re.sub(r"\b(_METHODS|_on_\w+)\b", r"\1_renamed", module.read_text(encoding="utf-8"))
        (tmp_path / "amqp" / module.name).write_text(renamed, encoding="utf-8")
    subprocess.run([sys.executable, "-c", PROGRAM], cwd=tmp_path, check=True, timeout=60)
