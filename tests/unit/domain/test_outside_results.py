"""The checks of nested results and of lookups. `features/shipping/test_adapter_results.py` runs whole orders."""

import re
from decimal import Decimal

import pytest

from orderwright.domain import outside
from orderwright.domain.errors import InvalidResult
from orderwright.domain.outside_results import check_result, result_type
from orderwright.domain.values import Money

EUR = Money(amount=500, currency="EUR")


def state(**fields):
    return outside.PaymentState(**{"reference": "pay_1", "captured": EUR, "capturable": 0} | fields)


def refund(*, ours):
    return outside.RefundState(reference=7, amount=EUR, status="succeeded", ours=ours)


@pytest.mark.parametrize(
    ("method", "result", "problem"),
    [
        ("inquire", False, "not bool"),
        ("inquire", outside.PickAccepted(reference=7), "result.reference must be str"),
        ("refund", outside.Pending(reference="", after=60), "result.after must be timedelta"),
        ("read_payment", state(captured=500), "result.captured.amount must be"),
        ("read_payment", state(disputes=None), "result.disputes must be a tuple"),
        ("read_payment", state(refunds=[refund(ours=False)]), "result.refunds[0].reference must be str"),
    ],
)
def test_the_error_has_the_path_of_the_field(method, result, problem):
    with pytest.raises(InvalidResult, match=re.escape(problem)):
        check_result(result, result_type(method), method=method)


@pytest.mark.parametrize(
    "result", [None, state(refunds=[refund(ours=True)]), state(captured=Money(amount=Decimal(5), currency="EUR"))]
)
def test_values_that_are_only_compared_may_have_other_types(result):
    check_result(result, result_type("read_payment"), method="read_payment")


def test_the_check_does_not_consume_an_iterator():
    result = state(refunds=iter([refund(ours=True)]))
    check_result(result, result_type("read_payment"), method="read_payment")
    assert list(result.refunds) == [refund(ours=True)]
