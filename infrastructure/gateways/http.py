"""The outside world over HTTP: each port as a few lines on a channel of its own.

A request becomes a path, a key and a JSON body; an answer becomes what `classify` makes of it. People at the other side see the shop's own
numbers in the body; the idempotency key is sent as it stands in the intent event. Nothing is retried here: there is one
retry layer, in the database.
"""

from datetime import UTC, datetime

from orderwright.domain import keys, outside
from orderwright.domain.personal import opened
from orderwright.domain.values import Address
from orderwright.infrastructure.gateways import protocol, requests
from orderwright.infrastructure.gateways.classify import parse, says
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.router import GatewayRouter


class HttpRiskAssessor:
    def __init__(self, channel: ConnectionPool) -> None:
        self._channel = channel

    def assess(self, request: outside.AssessRisk) -> outside.RiskVerdict:
        body = requests.Assess(
            order_id=keys.decode_id(request.order_id),
            customer_id=opened(request.person).customer_id,
            amount=request.total.amount,
            currency=request.total.currency,
            country=request.country,
        )
        return protocol.ASSESS.ask(self._channel, request.key, body).meaning()


class HttpPaymentGateway:
    def __init__(self, channel: ConnectionPool) -> None:
        self._channel = channel

    def authorize(
        self, request: outside.AuthorizePayment
    ) -> outside.PaymentAuthorized | outside.PaymentCaptured | outside.PaymentDeclined | outside.Pending:
        body = requests.Authorize(
            order_id=keys.decode_id(request.order_id),
            amount=request.amount.amount,
            currency=request.amount.currency,
            token=request.token,
        )
        return protocol.AUTHORIZE.ask(self._channel, request.key, body).meaning()

    def capture(self, request: outside.CapturePayment) -> outside.PaymentCaptured | outside.Refused | outside.Pending:
        body = requests.Capture(
            authorization=request.authorization, amount=request.amount.amount, currency=request.amount.currency
        )
        return protocol.CAPTURE.ask(self._channel, request.key, body).meaning()

    def void(self, request: outside.VoidPayment) -> outside.PaymentVoided | outside.Refused | outside.Pending:
        body = requests.Void(authorization=request.authorization)
        return protocol.VOID.ask(self._channel, request.key, body).meaning()

    def refund(self, request: outside.RefundPayment) -> outside.PaymentRefunded | outside.Refused | outside.Pending:
        """Not every gateway can: then people give the money back."""
        body = requests.Refund(
            authorization=request.authorization,
            capture=request.capture,
            amount=request.amount.amount,
            currency=request.amount.currency,
        )
        answer = protocol.REFUND.send(self._channel, request.key, body)
        if answer.status in protocol.NOT_OFFERED:
            return outside.Refused(code=outside.NOT_OFFERED)
        return parse(answer, protocol.REFUND.answers).meaning()

    def inquire(self, request: outside.PaymentRequest) -> outside.PaymentAnswer | None:
        known = protocol.PAYMENT.find(self._channel, request.key)
        return None if known is None else known.meaning()


class HttpCarrier:
    def __init__(self, channel: ConnectionPool) -> None:
        self._channel = channel

    def buy_label(self, request: outside.BuyLabel) -> outside.LabelBought | outside.Refused | outside.Pending:
        body = requests.BuyLabel(
            fulfillment_id=keys.decode_id(request.fulfillment_id),
            warehouse=request.warehouse,
            ship_to=_ship_to(opened(request.person).ship_to),
            units=request.units,
        )
        return protocol.BUY_LABEL.ask(self._channel, request.key, body).meaning()

    def refund_label(self, request: outside.RefundLabel) -> outside.LabelRefunded | outside.Refused | outside.Pending:
        return protocol.REFUND_LABEL.ask(
            self._channel, request.key, requests.RefundLabel(tracking=request.tracking)
        ).meaning()

    def hand_over(self, request: outside.HandOverParcel) -> outside.ParcelAccepted | outside.Refused | outside.Pending:
        return protocol.HAND_OVER.ask(
            self._channel, request.key, requests.HandOver(tracking=request.tracking)
        ).meaning()

    def track(self, request: outside.TrackParcel) -> outside.ParcelStatus:
        answer = protocol.TRACK.get(self._channel, request.tracking)
        if says(answer, protocol.NOT_SCANNED.status, protocol.NOT_SCANNED.error):
            return outside.ParcelStatus(status="in_transit", at=datetime.now(UTC))
        return parse(answer, protocol.TRACK.answers).meaning()

    def inquire(self, request: outside.ParcelRequest) -> outside.ParcelAnswer | None:
        known = protocol.PARCEL.find(self._channel, request.key)
        return None if known is None else known.meaning()


class HttpWarehouse:
    def __init__(self, channel: ConnectionPool) -> None:
        self._channel = channel

    def pick(
        self, request: outside.PickParcel
    ) -> outside.PickAccepted | outside.PickShort | outside.Refused | outside.Pending:
        body = requests.Pick(
            fulfillment_id=keys.decode_id(request.fulfillment_id),
            warehouse=request.warehouse,
            ship_to=_ship_to(opened(request.person).ship_to),
            units=[
                requests.PickUnits(line=some.line, sku=keys.decode_id(some.sku), quantity=some.quantity)
                for some in request.units
            ],
            service=request.service,
            tracking=request.tracking,
            due=request.due,
        )
        return protocol.PICK.ask(self._channel, request.key, body).meaning()

    def follow(self, request: outside.FollowPick) -> outside.PickStatus:
        return protocol.FOLLOW.ask(self._channel, request.reference).meaning()

    def stand_down(self, request: outside.StandDownPick) -> outside.PickStoodDown | outside.Refused | outside.Pending:
        return protocol.STAND_DOWN.ask(
            self._channel, request.key, requests.StandDown(reference=request.reference)
        ).meaning()

    def inquire(self, request: outside.PickRequest) -> outside.PickAnswer | None:
        known = protocol.PICKING.find(self._channel, request.key)
        return None if known is None else known.meaning()


class HttpNotifier:
    def __init__(self, channel: ConnectionPool) -> None:
        self._channel = channel

    def notify(self, request: outside.NotifyCustomer) -> outside.CustomerNotified | outside.Refused:
        """In the form of the first release, for a letter may be repeated after an upgrade: without the carrier's name."""
        body = requests.Notify(
            order_id=keys.decode_id(request.order_id),
            customer_id=opened(request.person).customer_id,
            template=request.template,
            facts={name: text for name, text in request.facts if name != "carrier"},
        )
        return protocol.NOTIFY.ask(self._channel, request.key, body).meaning()


def http_world(base_url: str, *, threads: int, deadline_s: float, warehouse_url: str | None = None) -> GatewayRouter:
    """The services behind one URL, as the simulator plays them, each with its own bounded pool; a warehouse only if it is named.

    0 threads: one caller makes all calls itself, and needs one connection.
    """
    urls = [base_url] * 4 + ([warehouse_url] if warehouse_url else [])
    channels = [ConnectionPool(url, threads=max(1, threads), deadline_s=deadline_s) for url in urls]
    risk, payments, carrier, mail, *warehouse = channels
    return GatewayRouter(
        risk=HttpRiskAssessor(risk),
        payments=HttpPaymentGateway(payments),
        carrier=HttpCarrier(carrier),
        mail=HttpNotifier(mail),
        warehouse=HttpWarehouse(*warehouse) if warehouse else None,
        closing=tuple(channel.close for channel in channels),
        by_channel=frozenset({"risk", "payment", "carrier", "mail", "warehouse"}),
    )


def _ship_to(to: Address) -> requests.Address:
    address = requests.Address(
        name=to.name,
        street=to.street,
        city=to.city,
        country=to.country,
        region=to.region,
        postal_code=to.postal_code,
    )
    if to.company:
        address["company"] = to.company
    if to.street2:
        address["street2"] = to.street2
    return address
