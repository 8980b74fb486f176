"""Find out which encrypted tokens name a checkout payment, and let only one order use each payment.

The tokens of a custom provider are stored encrypted, and only a worker is certain to have the provider's declaration.
No scheduling rule may therefore depend on that declaration. Instead, a sync passes all of the order's tokens to the
worker's gateway, and records the payments that they name as events. Every process decides from those events.

A provider that declares nothing may not expect a token in `read_payment`, and may check a payment's owner only in
`authorize`. It is asked only about the tokens of an order that was cancelled before any authorization. If it reports
no payment, the token may still name one. Staff must then check it, unless recent orders show that the shop has none.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TypeVar

from orderwright.application.pipeline.ports.payment_bindings import PaymentBindings
from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.domain import outside
from orderwright.domain.errors import InvalidResult, OutcomeUnknown, Poison, StoreUnavailable, Transient, Unavailable

T = TypeVar("T")

_TAKEN = outside.PaymentDeclined(code=outside.ANOTHER_ORDER, hard=False)


class UnreturnedPayment(Poison):
    """A cancelled order's token names a payment that only staff can return."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckoutPayments:
    """`prefixes` returns the declared prefixes, or None. `read_token` takes an order ID and a token.

    The conformance checks have no `bindings`, so they test the provider's own protection.
    """

    prefixes: Callable[[], tuple[str, ...] | None]
    read_token: Callable[[str, str], outside.PaymentState | None]
    bindings: PaymentBindings | None

    def authorize(self, request: outside.AuthorizePayment, send: Callable[[], outside.Answer]) -> outside.Answer:
        """Decline another order's checkout payment. Bind every other payment, for webhooks and `reconcile`."""
        if self.bindings is None:
            return send()
        try:
            is_checkout = may_be_checkout = request.token.startswith(self.prefixes() or ())
        except Unavailable:  # payments may work although the health check fails
            is_checkout, may_be_checkout = False, True
        if may_be_checkout and self._belongs_to_another(request.token, request.order_id):
            return _TAKEN
        response = send()
        match response:
            case outside.PaymentAuthorized() | outside.PaymentCaptured():
                is_own = self._claim(response.reference, request.order_id)
                if not is_own and (may_be_checkout or isinstance(response, outside.PaymentCaptured)):
                    return _TAKEN
            case outside.Pending() if is_checkout:
                response = outside.PendingCheckout(reference=response.reference, after=response.after)
            case outside.PaymentDeclined() if response.code != outside.MUST_ACT:
                return response  # the provider may know that the payment is another order's
            case _:
                pass
        if is_checkout:
            self._claim(request.token, request.order_id)
        return response

    def with_tokens(
        self, request: outside.ReadPayments, known: Mapping[str, outside.PaymentState]
    ) -> outside.PaymentStates:
        """Add the order's own payments that the request's tokens name to the states of its references."""
        for reference in known:  # it has no binding after a restore, or if an earlier release authorized it
            self._claim(reference, request.order_id)
        states = dict(known)
        has_unknown_token = False
        for token in request.tokens:
            if token in states:
                continue
            state = self._read_token(request, token)
            if state is None:
                has_unknown_token = True
            elif self._claim(state.reference, request.order_id):
                states[token] = state
        is_unverified = has_unknown_token and request.is_abandoned and self._may_have_undeclared_checkouts()
        return outside.PaymentStates(states=states, unverified=is_unverified)

    def _may_have_undeclared_checkouts(self) -> bool:
        bindings = self.bindings
        return self.prefixes() is None and bindings is not None and not _query(bindings.has_only_reusable_tokens)

    def _read_token(self, request: outside.ReadPayments, token: str) -> outside.PaymentState | None:
        try:
            prefixes = self.prefixes()
        except Unavailable:
            if request.references and len(request.tokens) == 1 and not request.is_abandoned:
                return None  # the references already identify the payment of the order's only token
            raise
        if prefixes is None:
            try:
                return self.read_token(request.order_id, token) if request.is_abandoned else None
            except (InvalidResult, Transient, UnreturnedPayment):
                raise
            except Exception:  # noqa: BLE001 - the adapter may accept only its own references, and may quote the token
                return None
        if not token.startswith(prefixes):
            return None
        state = self.read_token(request.order_id, token)
        return state if state and self._claim(token, request.order_id) else None

    def _belongs_to_another(self, payment: str, order_id: str) -> bool:
        bindings = self.bindings
        return bindings is not None and _query(lambda: bindings.orders_of([payment]).get(payment, order_id)) != order_id

    def _claim(self, payment: str, order_id: str) -> bool:
        bindings = self.bindings
        return bindings is None or _query(lambda: bindings.bind(payment, order_id)) == order_id


def _query(query: Callable[[], T]) -> T:
    """Run the query. After a database failure, the worker retries without counting an outage at the provider."""
    try:
        return run_blocking(query)
    except StoreUnavailable as error:
        raise OutcomeUnknown(f"cannot check which order owns the payment: {error.reason}", remembered=True) from None
