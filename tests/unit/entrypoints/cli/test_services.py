"""`services check` never calls a live service, and reports conformance in its exit code."""

import pytest
from typer.testing import CliRunner, Result

from orderwright.entrypoints.cli.exit_codes import FAILED, REFUSED, UNREACHABLE
from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from tests.kit.servers.closed_port import CLOSED_ADDRESS

STATELESS_GATEWAY = "orderwright.infrastructure.gateways.inprocess:StatelessServices"
THIS_MODULE = "tests.unit.entrypoints.cli.test_services"


class Live:
    """A service in live mode. Any other call raises AttributeError."""

    def mode(self) -> str:
        return "live"


def sandbox() -> object:
    """Return a payment gateway that reports test mode."""
    payments = InProcessServices().payments
    payments.mode = lambda: "test"  # type: ignore[attr-defined]
    return payments


def check(*arguments: str) -> Result:
    return CliRunner().invoke(app, ["services", "check", *arguments])


def test_failed_check_is_reported_in_output_and_exit_code() -> None:
    result = check("payment", STATELESS_GATEWAY, "--sandbox")
    assert result.exit_code == FAILED
    lines = result.stdout.splitlines()
    index = lines.index("fail  Reusing an idempotency key with a different amount is an error")
    assert lines[index + 1].startswith("      expected: an error, because the idempotency key was reused")
    assert lines[index + 2].startswith("      actual:   refunded (reference ref_check-")


def test_service_in_test_mode_is_checked() -> None:
    result = check("payment", f"{THIS_MODULE}:sandbox")
    assert result.exit_code == 0
    assert "fail" not in result.stdout
    assert result.stdout.count("ok    ") > 10


@pytest.mark.parametrize(
    ("arguments", "code", "reason"),
    [
        (["payment", f"{THIS_MODULE}:Live"], REFUSED, "live mode"),
        (["payment", f"{THIS_MODULE}:Live", "--sandbox"], REFUSED, "live mode"),
        (["payment", STATELESS_GATEWAY], REFUSED, "pass --sandbox"),
        (["carrier", "manual"], REFUSED, "needs an external service"),
        (["warehouse"], REFUSED, "needs an external warehouse service"),
        (["risk", f"{THIS_MODULE}:nobody"], REFUSED, "cannot be loaded: AttributeError"),
        (["mail", f"http://{CLOSED_ADDRESS}"], UNREACHABLE, "cannot connect to"),
    ],
)
def test_live_missing_or_unreachable_service_is_not_checked(arguments: list[str], code: int, reason: str) -> None:
    result = check(*arguments)
    assert (result.exit_code, result.stdout) == (code, "")
    assert reason in result.stderr
