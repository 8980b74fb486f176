"""`services check` asks nobody whose money or goods are real, and its exit code says whether all promises are kept."""

import pytest
from typer.testing import CliRunner, Result

from orderwright.entrypoints.cli.exit_codes import FAILED, REFUSED, UNREACHABLE
from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.gateways.inprocess import InProcessWorld
from tests.servers.closed_port import CLOSED_ADDRESS

FORGETFUL = "orderwright.infrastructure.gateways.inprocess.stateless:StatelessWorld"
HERE = "tests.entrypoints.cli.test_services"


class Live:
    """Any call would be an AttributeError."""

    def mode(self) -> str:
        return "live"


def sandbox() -> object:
    """A gateway that says what it is."""
    payments = InProcessWorld().payments
    payments.mode = lambda: "test"  # type: ignore[attr-defined]
    return payments


def check(*arguments: str) -> Result:
    return CliRunner().invoke(app, ["services", "check", *arguments])


def test_a_broken_promise_is_told_in_words_and_by_the_exit_code() -> None:
    done = check("payment", FORGETFUL, "--sandbox")
    assert done.exit_code == FAILED
    lines = done.stdout.splitlines()
    place = lines.index("fail  Reusing an idempotency key with a different amount is an error")
    assert lines[place + 1].startswith("      expected: an error, because the idempotency key was reused")
    assert lines[place + 2].startswith("      came:     refunded (reference ref_check-")


def test_who_says_that_he_is_in_test_mode_is_asked() -> None:
    done = check("payment", f"{HERE}:sandbox")
    assert done.exit_code == 0
    assert "fail" not in done.stdout
    assert done.stdout.count("ok    ") > 10


@pytest.mark.parametrize(
    ("arguments", "code", "why"),
    [
        (["payment", f"{HERE}:Live"], REFUSED, "live mode"),
        (["payment", f"{HERE}:Live", "--sandbox"], REFUSED, "live mode"),
        (["payment", FORGETFUL], REFUSED, "if it is, say --sandbox"),
        (["carrier", "manual"], REFUSED, "there is no external service to call"),
        (["warehouse"], REFUSED, "parcels are handed over directly to the carrier"),
        (["risk", f"{HERE}:nobody"], REFUSED, "cannot be loaded: AttributeError"),
        (["mail", f"http://{CLOSED_ADDRESS}"], UNREACHABLE, "cannot connect to"),
    ],
)
def test_nobody_is_asked_who_must_not_or_cannot_be(arguments: list[str], code: int, why: str) -> None:
    done = check(*arguments)
    assert (done.exit_code, done.stdout) == (code, "")
    assert why in done.stderr
