"""The payment service `none`, for a shop that takes every payment itself.

An order that is paid elsewhere makes no gateway call, and the intake rejects all others. Only an order that was
accepted under another `payment_service` reaches the adapter, and its step becomes a dead letter.
"""

from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import NoReturn

from orderwright.domain import outside
from orderwright.domain.errors import CommandRefused, unknown_id
from orderwright.domain.text import Text
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.provider import PaymentFeatures, ProviderDescription


class NoPaymentGateway:
    """Fails every operation. As a `PaymentHistory`, it reports that a restore cannot have lost any."""

    def _fail(self, _request: outside.PaymentRequest) -> NoReturn:
        raise unknown_id(
            "this order needs a payment gateway, but `payment_service` is `none`: configure the service that the order "
            "was accepted with, then retry this step"
        )

    authorize = capture = void = refund = inquire = _fail

    def list_calls(self, _since: datetime) -> Iterator[outside.ListedCall]:
        return iter(())

    def calls_of(self, _request: outside.FindLostCalls) -> Iterable[outside.LostCall]:
        return ()


def _reject_charge(amount: Money, _token: str) -> NoReturn:
    raise CommandRefused(
        Text(
            amount,
            " would have to be charged, but `payment_service` is `none`; take the payment in the "
            "shop, and list it in `settled`",
        ),
        field="payment",
    )


NO_PAYMENTS = ProviderDescription(
    name="none",
    service="payment",
    build=lambda _context: NoPaymentGateway(),
    checkout_prefixes=(),
    validate=_reject_charge,
    payments=PaymentFeatures(has_gateway=False),
)
