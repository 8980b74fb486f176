"""Free text in a service's response is separated from the rest, whatever it says."""

import traceback

import pytest
from pydantic import TypeAdapter

from orderwright.application.pipeline.engine.service_messages import separate_message
from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown, Poison, RateLimited, Unavailable
from orderwright.domain.redaction import unredacted
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.mail.smtp_client import raise_for_reply
from orderwright.infrastructure.gateways.response_classification import parse

TEXT = "J\\u00fcrgen is unknown"
EURO = Money(amount=100, currency="EUR")
DISPUTED = outside.PaymentState(
    reference="p",
    captured=EURO,
    capturable=0,
    disputes=(outside.DisputeState(reference="d", amount=EURO, reason=TEXT),),
)


class CarrierDown(Unavailable):
    def __str__(self):
        return self.detail


def raised(function):
    with pytest.raises(Exception) as caught:
        function()
    return caught.value


def throw(error):
    raise error from KeyError(TEXT)


@pytest.mark.parametrize(
    "answer",
    [
        outside.Refused(code=TEXT),
        outside.Refused(code=outside.LABEL_UNAVAILABLE + TEXT),
        outside.PaymentDeclined(code=TEXT, hard=True),
        outside.RiskVerdict(decision="review", score=7, reasons=("velocity", TEXT)),
        outside.CustomStepResult(outcome="refused", reason=TEXT),
        outside.PaymentStates(states={"p": DISPUTED}),
        outside.LostCalls(restored_at=None, calls=(outside.LostCall(key="k", answer=outside.Refused(code=TEXT)),)),
    ],
)
def test_free_text_leaves_an_answer(answer):
    rest, message = separate_message(answer)
    assert (type(rest), message) == (type(answer), TEXT)
    assert "rgen" not in unredacted(rest)


@pytest.mark.parametrize(
    "answer",
    [
        outside.Refused(code="ADDRESS.VERIFY.FAILURE"),
        outside.Refused(code=outside.MISSING_DATA + "the weight"),
        outside.PaymentDeclined(code="insufficient_funds", hard=False),
        outside.RiskVerdict(decision="review", score=2, reasons=("amount", "billed elsewhere")),
    ],
)
def test_codes_and_our_own_explanations_stay(answer):
    assert separate_message(answer) == (answer, "")


def test_a_label_rejection_keeps_the_prefix_that_selects_the_hold():
    rest, _ = separate_message(outside.Refused(code=outside.LABEL_UNAVAILABLE + TEXT))
    assert rest.code == "label_unavailable: [encrypted note]"


@pytest.mark.parametrize(
    ("code", "kept"),
    [("no_street", "status 422: no_street: [encrypted note]"), ("no Ada", "status 422: [encrypted note]")],
)
def test_an_http_error_keeps_its_status_and_its_code(code, kept):
    body = f'{{"error": "{code}", "message": "Ada has moved"}}'.encode()
    response = HttpResponse(status=422, headers={"content-type": "application/json"}, body=body)
    rest, message = separate_message(raised(lambda: parse(response, TypeAdapter(dict))))
    assert (type(rest), str(rest)) == (Poison, kept)
    assert message.endswith("Ada has moved")


def test_a_mail_servers_reply_keeps_its_code_and_its_delay():
    error = raised(lambda: raise_for_reply((421, b"no mail for Ada")))
    rest, message = separate_message(error)
    assert (type(rest), rest.retry_after_s) == (RateLimited, error.retry_after_s)
    assert (rest.reason, message) == ("the mail server replied 421 [encrypted note]", "no mail for Ada")


def test_a_custom_adapters_error_keeps_only_what_the_retry_policy_needs():
    rest, message = separate_message(raised(lambda: throw(OutcomeUnknown(TEXT, may_duplicate=True))))
    assert (type(rest), rest.may_duplicate, str(rest), message) == (OutcomeUnknown, True, "[encrypted note]", TEXT)


def test_an_error_class_of_a_custom_adapter_cannot_add_text():
    error = CarrierDown("down")
    error.detail = TEXT
    rest, message = separate_message(raised(lambda: throw(error)))
    assert (type(rest), str(rest), message) == (Unavailable, "[encrypted note]", TEXT)


def test_an_unexpected_error_keeps_its_class_name_and_its_traceback():
    rest, message = separate_message(raised(lambda: throw(OSError(2, "no such file", "Ada\n"))))
    printed = "".join(traceback.format_exception(rest))
    assert (type(rest).__name__, message) == ("FileNotFoundError", "[Errno 2] no such file: 'Ada\\n'")
    assert ("in throw" in printed, "Errno" in printed, "rgen" in printed) == (True, False, False)
