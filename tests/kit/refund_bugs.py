"""Seeded bugs in refunds, which both the goods model and the payment model must find."""

from orderwright.domain.process.accounts import balance
from orderwright.domain.process.returns import found_parcels, refund_coverage
from orderwright.domain.process.scheduling import payments as payment_scheduling

_excess = balance._excess


def _defer_refunds(view):
    return () if view.has_unshipped_goods() else balance.refunds_due(view)


def _double_excess(view, gateway, value):
    return min(2 * _excess(view, gateway, value), gateway.held)


REFUND_BUGS = {
    "a refund waits for the last parcel": (payment_scheduling, "refunds_due", _defer_refunds),
    "cancelled goods are refunded twice": (balance, "_excess", _double_excess),
    "a lost parcel is not listed": (refund_coverage, "of_undelivered_parcels", lambda _view: {}),
    "a found parcel is compensated": (found_parcels, "has_original_arrived", lambda _view: False),
    "the balance omits repayments": (balance.Balance, "returned", property(lambda own: own.refunded + own.lost)),
}
"""The arguments of `monkeypatch.setattr` for each bug."""
