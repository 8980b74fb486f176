"""Errors map to exit codes and messages."""

import pytest

from orderwright.domain.errors import (
    BrokerUnavailable,
    CommandRefused,
    Misconfigured,
    OrderwrightError,
    Poison,
    StoreUnavailable,
    Unavailable,
    VersionConflict,
)
from orderwright.entrypoints.cli.exit_codes import Usage, error_message, exit_code


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (StoreUnavailable("away"), 5),
        (BrokerUnavailable("away"), 5),
        (Unavailable("away"), 5),
        (CommandRefused("no"), 3),
        (Misconfigured("no"), 3),
        (Usage("no"), 2),
        (Poison("bad"), 1),
        (VersionConflict("order-1", expected=1, current=2), 1),
    ],
)
def test_every_error_has_its_documented_code(error: OrderwrightError, code: int) -> None:
    assert exit_code(error) == code


def test_os_error_message_names_the_file() -> None:
    assert error_message(PermissionError(13, "Permission denied", "x.jsonl")) == "x.jsonl: Permission denied"
