"""The kombu team's own code: a producer, a payment adapter, a custom step and a projection. It uses only public names."""

import json
from collections.abc import Collection, Iterator
from contextlib import closing
from datetime import datetime, timedelta
from http.client import HTTPConnection
from typing import Any
from urllib.parse import urlsplit

from kombu import Connection

from orderwright import Batch, CustomStep, Projection, StepOrder, StepResult, Table, events, handles
from orderwright import adapters as ow

Json = dict[str, Any]


# --- the producer ---


def publish(broker_url: str, *messages: Json | str) -> None:
    with Connection(broker_url, transport_options={"confirm_publish": True}) as connection:
        producer = connection.Producer(routing_key="ow_orders")
        for message in messages:
            producer.publish(message)


# --- the payment adapter ---


class Gateway:
    """Implements `PaymentGateway`, `PaymentReader` and `PaymentListing` for TeamPay."""

    def __init__(self, options: ow.Options) -> None:
        self._host = urlsplit(options.require("url")).netloc

    def mode(self) -> str:
        return "test"

    def authorize(self, request: ow.AuthorizePayment) -> ow.PaymentAnswer:
        return self._send(request, "authorize", order=request.order_id, token=request.token)

    def capture(self, request: ow.CapturePayment) -> ow.PaymentAnswer:
        return self._send(request, "capture", payment=request.authorization, last=request.last)

    def void(self, request: ow.VoidPayment) -> ow.PaymentAnswer:
        return self._send(request, "void", payment=request.authorization)

    def refund(self, request: ow.RefundPayment) -> ow.PaymentAnswer:
        return self._send(request, "refund", payment=request.authorization, note=request.request_digest)

    def inquire(self, request: ow.PaymentRequest) -> ow.PaymentAnswer | None:
        result = self._post("result", key=request.key)
        return _answer(request, result) if result else None

    def read_payment(self, order_id: str, reference: str) -> ow.PaymentState | None:
        for payment in self._post("payments"):
            if (payment["id"], payment["order"]) == (reference, order_id):
                return _state(payment)
        return None

    def pages(self, since: datetime | None) -> Iterator[list[ow.ProviderPayment]]:
        yield [payment for payment in self._payments() if since is None or payment.at >= since]

    def changed_pages(self, _since: datetime, _references: Collection[str]) -> Iterator[list[ow.ProviderPayment]]:
        yield self._payments()  # TeamPay cannot list only the changes

    def get(self, reference: str) -> ow.ProviderPayment | None:
        return next((payment for payment in self._payments() if payment.reference == reference), None)

    def _payments(self) -> list[ow.ProviderPayment]:
        return [_totals(payment) for payment in self._post("payments")]

    def _send(self, request: ow.PaymentRequest, operation: str, **fields: object) -> ow.PaymentAnswer:
        if not isinstance(request, ow.VoidPayment):
            fields |= {"amount": request.amount.amount, "currency": request.amount.currency}
        return _answer(request, self._post(operation, key=request.key, **fields))

    def _post(self, operation: str, **fields: object) -> Any:
        with closing(HTTPConnection(self._host, timeout=5)) as connection:
            connection.request("POST", f"/{operation}", json.dumps(fields))
            response = connection.getresponse()
            body = response.read()
        if response.status != 200:
            raise ow.OutcomeUnknown(f"TeamPay returned {response.status}")
        return json.loads(body)


def _answer(request: ow.PaymentRequest, result: Json) -> ow.PaymentAnswer:
    error = result.get("error")
    if error == "key_conflict":
        raise ow.Incident("TeamPay has seen this key with another request")
    match request:
        case ow.AuthorizePayment() if error:
            return ow.PaymentDeclined(code=error, hard=False)
        case _ if error:
            return ow.RequestRejected(code=error)
        case ow.AuthorizePayment():
            expiry = datetime.fromisoformat(result["at"]) + timedelta(days=7)
            return ow.PaymentAuthorized(reference=result["id"], amount=_money(result), expires_at=expiry)
        case ow.CapturePayment():
            return ow.PaymentCaptured(reference=result["id"], amount=_money(result))
        case ow.RefundPayment():
            return ow.PaymentRefunded(reference=result["id"], amount=_money(result), request_digest=result["note"])
    return ow.PaymentVoided(reference=result["id"])


def _state(payment: Json) -> ow.PaymentState:
    refunds = [
        ow.RefundState(reference=refund["id"], amount=_money(refund), status="succeeded", ours=True)
        for refund in payment["refunds"]
    ]
    captured = _money(payment, "captured")
    return ow.PaymentState(
        reference=payment["id"], captured=captured, capturable=payment["open"], refunds=tuple(refunds)
    )


def _totals(payment: Json) -> ow.ProviderPayment:
    return ow.ProviderPayment(
        reference=payment["id"],
        order_id=payment["order"],
        currency=payment["currency"],
        capturable=payment["open"],
        captured=payment["captured"],
        refunded=payment["refunded"],
        disputed=False,
        at=datetime.fromisoformat(payment["at"]),
    )


def _money(item: Json, field: str = "amount") -> ow.Money:
    return ow.Money(amount=item[field], currency=item["currency"])


PROVIDER = ow.Provider(
    name="teampay", service="payment", build=Gateway, checkout_prefixes=(), listing=lambda gateway: gateway
)


# --- the custom step ---

WORKSHOP: dict[str, bytes] = {}
"""The engraving machine's jobs, by idempotency key."""


def _engraving_step(encoding: str) -> CustomStep:
    def run(order: StepOrder, key: str) -> StepResult:
        WORKSHOP[key] = "".join(line.text for line in order.lines).encode(encoding)
        return StepResult.done()

    return CustomStep(
        "engraving",
        before="dispatch",
        run=run,
        undo=lambda _order, key: WORKSHOP.pop(key, None),
        when=lambda order: any(line.text for line in order.lines),
    )


engraving_v1 = _engraving_step("ascii")  # the bug
engraving_v2 = _engraving_step("utf-8")


# --- the projection ---


class DemandV1(Projection):
    """The units that customers have ordered, by SKU."""

    name = "demand"
    version = 1
    skus = Table("demand", {"sku": "text", "units": "bigint"}, key=["sku"])

    @handles(events.OrderPlaced)
    def placed(self, envelope: events.Envelope[events.OrderPlaced], batch: Batch) -> None:
        for line in envelope.event.lines:
            batch.increment(self.skus, sku=line.sku, units=line.quantity)


class DemandV2(DemandV1):
    """The same without the cancelled units."""

    version = 2

    @handles(events.LinesCancelled)
    def cancelled(self, envelope: events.Envelope[events.LinesCancelled], batch: Batch) -> None:
        for units in envelope.event.units:
            batch.increment(self.skus, sku=units.sku, units=-units.quantity)
