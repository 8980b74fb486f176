"""Our check of signatures against Stripe's own library, from both sides."""

import time
from pathlib import Path

import pytest
import stripe

from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.webhooks.signature import TOLERANCE_S, InvalidSignature, check
from tests.entrypoints.web.conftest import FORMER, PRESENT, signed

BODY = '{"id": "evt_1", "name": "Müller"}'.encode()
NOW = 1_797_846_894.0


def test_what_stripe_signs_is_taken() -> None:
    header = signed(BODY, at=NOW)
    assert check(header, BODY, [PRESENT], NOW) in header


def test_stripe_s_own_check_agrees_with_ours() -> None:
    for header in (signed(BODY), signed(BODY, FORMER), signed(BODY, at=time.time() - 2 * TOLERANCE_S), "t=1", ""):
        try:
            theirs = stripe.WebhookSignature.verify_header(BODY.decode(), header, PRESENT, TOLERANCE_S)
        except stripe.SignatureVerificationError:
            theirs = False
        try:
            ours = bool(check(header, BODY, [PRESENT], time.time()))
        except InvalidSignature:
            ours = False
        assert ours == theirs


def test_nobody_signs_with_nothing() -> None:
    with pytest.raises(InvalidSignature):
        check(signed(BODY, "", NOW), BODY, [""], NOW)


def test_a_secret_that_changes_in_its_file_counts_at_once(tmp_path: Path) -> None:
    file = tmp_path / "secret"
    file.write_text("whsec_1\n")
    given = {"ORDERWRIGHT_STRIPE_WEBHOOK_SECRET_FILE": str(file), "ORDERWRIGHT_PAYMENT_SERVICE": "stripe"}
    with Runtime(load(environment=given)[0]) as runtime:
        found = runtime.hints.of_stripe()
        assert found is not None
        assert found[0]() == ["whsec_1"]
        file.write_text("whsec_1 whsec_2\n")
        assert found[0]() == ["whsec_1", "whsec_2"]


def test_while_a_secret_is_changed_either_is_taken_on_either_side() -> None:
    both = f"{signed(BODY, FORMER, NOW)},{signed(BODY, PRESENT, NOW).partition(',')[2]}"
    assert check(both, BODY, [PRESENT], NOW)
    assert check(signed(BODY, FORMER, NOW), BODY, [PRESENT, FORMER], NOW)


@pytest.mark.parametrize(
    "header",
    [
        "",
        "v1=00",
        "t=,v1=00",
        "t=١٢٣,v1=00",
        f"t={NOW:.0f}",
        f"t={NOW:.0f},v1=",
        f"t={NOW:.0f},v1=é\udcff",
        f"t={NOW:.0f},{signed(BODY, at=NOW)}",
        signed(BODY + b" ", at=NOW),
        signed(BODY, "whsec_other", NOW),
        signed(BODY, at=NOW).replace("v1", "v0"),
        signed(BODY, at=NOW - TOLERANCE_S - 1),
        signed(BODY, at=NOW + TOLERANCE_S + 2),
        "t=" + "9" * 5000,
    ],
)
def test_everything_else_is_refused(header: str) -> None:
    with pytest.raises(InvalidSignature):
        check(header, BODY, [PRESENT], NOW)
