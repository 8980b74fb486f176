"""Webhook signature verification, compared with Stripe's SDK."""

import time
from pathlib import Path

import pytest
import stripe

from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.webhook_signatures import TOLERANCE_S, InvalidSignature, verify_signature
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.servers.stripe import signed
from tests.kit.web.web_process import CURRENT_SECRET, OLD_SECRET

BODY = '{"id": "evt_1", "name": "Müller"}'.encode()
NOW = 1_797_846_894.0


def test_stripe_signature_is_accepted() -> None:
    header = signed(BODY, at=NOW)
    assert verify_signature(header, BODY, [CURRENT_SECRET], NOW) in header


def test_verification_agrees_with_the_stripe_sdk() -> None:
    for header in (signed(BODY), signed(BODY, OLD_SECRET), signed(BODY, at=time.time() - 2 * TOLERANCE_S), "t=1", ""):
        try:
            theirs = stripe.WebhookSignature.verify_header(BODY.decode(), header, CURRENT_SECRET, TOLERANCE_S)
        except stripe.SignatureVerificationError:
            theirs = False
        try:
            ours = bool(verify_signature(header, BODY, [CURRENT_SECRET], time.time()))
        except InvalidSignature:
            ours = False
        assert ours == theirs


def test_empty_secret_is_rejected() -> None:
    with pytest.raises(InvalidSignature):
        verify_signature(signed(BODY, "", NOW), BODY, [""], NOW)


def test_secret_file_changes_apply_immediately(tmp_path: Path) -> None:
    file = tmp_path / "secret"
    file.write_text("whsec_1\n")
    environment = {"ORDERWRIGHT_STRIPE_WEBHOOK_SECRET_FILE": str(file), "ORDERWRIGHT_PAYMENT_SERVICE": "stripe"}
    with Runtime(load(environment=environment)[0]) as runtime:
        source = runtime.webhooks.sources()["stripe"]
        assert source.secrets() == ["whsec_1"]
        file.write_text("whsec_1 whsec_2\n")
        assert source.secrets() == ["whsec_1", "whsec_2"]


def test_either_secret_is_accepted_during_rotation() -> None:
    both = f"{signed(BODY, OLD_SECRET, NOW)},{signed(BODY, CURRENT_SECRET, NOW).partition(',')[2]}"
    assert verify_signature(both, BODY, [CURRENT_SECRET], NOW)
    assert verify_signature(signed(BODY, OLD_SECRET, NOW), BODY, [CURRENT_SECRET, OLD_SECRET], NOW)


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
def test_invalid_header_is_rejected(header: str) -> None:
    with pytest.raises(InvalidSignature):
        verify_signature(header, BODY, [CURRENT_SECRET], NOW)
