"""The adapter for Examplepay, a fictional provider. An order's token is the ID of a payment at its hosted checkout."""

import hmac
import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from datetime import datetime, timedelta
from typing import Any

from examplepay.api import Api
from orderwright import adapters as ow

Json = dict[str, Any]


class Gateway:
    """Implements `PaymentGateway`, `PaymentReader` and `PaymentListing`."""

    def __init__(self, options: ow.Options) -> None:
        self._api = Api(options.require("url"), lambda: options.require("api_key"))

    def mode(self) -> str:
        return "test" if self._api.key().startswith("test_") else "live"

    def close(self) -> None:
        self._api.close()

    def authorize(self, request: ow.AuthorizePayment) -> ow.PaymentAnswer:
        return self._send(request, "assign", payment=request.token, order=request.order_id)

    def capture(self, request: ow.CapturePayment) -> ow.PaymentAnswer:
        amount = request.amount.amount
        return self._send(request, "capture", payment=request.authorization, amount=amount, last=request.last)

    def void(self, request: ow.VoidPayment) -> ow.PaymentAnswer:
        return self._send(request, "cancel", payment=request.authorization)

    def refund(self, request: ow.RefundPayment) -> ow.PaymentAnswer:
        amount = request.amount.amount
        return self._send(request, "refund", payment=request.authorization, amount=amount, note=request.request_digest)

    def inquire(self, request: ow.PaymentRequest) -> ow.PaymentAnswer | None:
        result = self._api.get("result", key=request.key)
        return _answer(request, result) if result else None

    def read_payment(self, order_id: str, reference: str) -> ow.PaymentState | None:
        payment = self._api.get("payment", id=reference)
        if payment is None or payment["order"] not in {"", order_id}:
            return None
        refunds = [
            ow.RefundState(reference=item["id"], amount=_money(item), status=item["status"], ours=item["by_api"])
            for item in payment["refunds"]
        ]
        disputes = [
            ow.DisputeState(reference=item["id"], amount=_money(item), reason=item["reason"], lost=item["lost"])
            for item in payment["disputes"]
        ]
        alerts = [ow.FraudAlertState(reference=name, kind="warning", reason="fraud") for name in payment["warnings"]]
        return ow.PaymentState(
            reference=payment["id"],
            captured=_money(payment, "captured"),
            capturable=payment["capturable"],
            awaiting_customer=payment["open"],
            refunds=tuple(refunds),
            disputes=tuple(disputes),
            fraud_alerts=tuple(alerts),
        )

    def pages(self, since: datetime | None) -> Iterator[list[ow.ProviderPayment]]:
        yield [_totals(payment) for payment in self._api.get("payments", created_since=since or "")]

    def changed_pages(self, since: datetime, references: Collection[str]) -> Iterator[list[ow.ProviderPayment]]:
        changed = {payment["id"] for payment in self._api.get("payments", changed_since=since)}
        yield [payment for payment in map(self.get, changed.union(references)) if payment]

    def get(self, reference: str) -> ow.ProviderPayment | None:
        payment = self._api.get("payment", id=reference)
        return _totals(payment) if payment else None

    def pay(self, amount: ow.Money, captured: bool) -> str:  # noqa: FBT001
        return self._api.post("test_checkout", amount=amount.amount, currency=amount.currency, captured=captured)["id"]

    def _send(self, request: ow.PaymentRequest, operation: str, **fields: object) -> ow.PaymentAnswer:
        return _answer(request, self._api.post(operation, key=request.key, **fields))


def _answer(request: ow.PaymentRequest, result: Json) -> ow.PaymentAnswer:
    if isinstance(request, ow.AuthorizePayment):
        return _authorization(request.amount, result)
    if "error" in result:
        return ow.RequestRejected(code=result["error"])
    if isinstance(request, ow.CapturePayment):
        return ow.PaymentCaptured(reference=result["id"], amount=_money(result))
    if isinstance(request, ow.RefundPayment):
        return ow.PaymentRefunded(reference=result["id"], amount=_money(result), request_digest=result["note"])
    return ow.PaymentVoided(reference=result["id"])


def _authorization(due: ow.Money, payment: Json) -> ow.PaymentAnswer:
    if "error" in payment:
        return ow.PaymentDeclined(code=payment["error"], hard=False)
    if payment["open"]:
        return ow.Pending(reference=payment["id"], after=timedelta(minutes=1))
    needs_sync = bool(payment["refunds"] or payment["disputes"] or payment["warnings"])
    if payment["captured"]:
        return ow.PaymentCaptured(reference=payment["id"], amount=_money(payment, "captured"), needs_sync=needs_sync)
    available = _money(payment, "capturable")
    if available.currency != due.currency or available.amount < due.amount:
        return ow.PaymentDeclined(code="amount_mismatch", hard=False, available=available)
    end = datetime.fromisoformat(payment["expires_at"])
    return ow.PaymentAuthorized(
        reference=payment["id"], amount=due, expires_at=end, one_use=True, needs_sync=needs_sync
    )


def _money(item: Json, field: str = "amount") -> ow.Money:
    return ow.Money(amount=item[field], currency=item["currency"])


def _totals(payment: Json) -> ow.ProviderPayment:
    return ow.ProviderPayment(
        reference=payment["id"],
        order_id=payment["order"],
        currency=payment["currency"],
        capturable=payment["capturable"],
        captured=payment["captured"],
        refunded=sum(item["amount"] for item in payment["refunds"] if item["status"] != "failed"),
        disputed=bool(payment["disputes"]),
        at=datetime.fromisoformat(payment["created_at"]),
    )


def _validate(_amount: ow.Money, token: str) -> None:
    if not re.fullmatch(r"pay_[0-9a-z]+", token):
        raise ow.InvalidPayment("must be the ID of an Examplepay payment, pay_...")


def _webhooks(options: ow.Options) -> Callable[[Mapping[str, str], bytes], ow.Webhook] | None:
    def parse(headers: Mapping[str, str], body: bytes) -> ow.Webhook:
        expected = hmac.new(options.require("webhook_secret").encode(), body, "sha256").hexdigest()
        if not hmac.compare_digest(expected.encode(), headers.get("examplepay-signature", "").encode()):
            raise ow.InvalidSignature("the signature does not match")
        event = json.loads(body)
        return ow.Webhook(id=event["id"], payment=event["payment"])

    return parse if options.get("webhook_secret") else None


PROVIDER = ow.Provider(
    name="examplepay",
    service="payment",
    build=Gateway,
    checkout_prefixes=("pay_",),
    validate=_validate,
    webhooks=_webhooks,
    listing=lambda gateway: gateway,
    test_payment=Gateway.pay,
)
