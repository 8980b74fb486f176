"""Reference model: rebuilds the state of an order or a stock stream from raw events, ignoring unknown event types."""

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from tests.kit.checker.evidence import Event, Row, is_upfront, parse_timestamp, split_fulfillment

SHIPPED_STATES = ("handed_over", "delivered", "lost", "returned")


@dataclass(slots=True)
class Parcel:
    """The state of one fulfillment.

    Attributes:
        kind: shipment, unlabelled (the warehouse buys the label), pickup or digital.
        state: planned, labelled, picking, handed_over, delivered, lost, returned, stood_down or sent_anyway.
        money: The payment status if the gateway did not capture the amount.
        sent_anyway: The parcel was shipped although it was cancelled, and was not accepted as a shipment.
        removed: The units that were cancelled or taken out of the parcel, by line.
        surplus: The units that left unplanned and were not accepted as a shipment, by line.
        source: The parcel in which these units left, if they were accepted as a shipment afterwards.
        untracked: The warehouse's stock is not tracked.
        own_label: The parcel has a label from the configured carrier, which `outdated_label` says is for other contents.
    """

    fulfillment_id: str
    number: int
    warehouse: str
    units: list[Row]
    kind: str
    state: str = "planned"
    tracking: str | None = None
    carrier: str | None = None
    money: str | None = None
    settled: int | None = None
    due: str | None = None
    ready_for_pickup: bool = False
    sent_anyway: bool = False
    removed: Counter[int] = field(default_factory=Counter)
    surplus: Counter[int] = field(default_factory=Counter)
    source: int | None = None
    untracked: bool = False
    own_label: bool = False
    outdated_label: bool = False

    @property
    def quantity(self) -> int:
        return sum(item["quantity"] for item in self.units)

    def by_stream(self, units: list[Row] | None = None) -> Counter[str]:
        """Count `units`, or else the parcel's units, by stock stream. Digital and untracked units use no stock."""
        streams = Counter[str]()
        for item in () if self.kind == "digital" or self.untracked else self.units if units is None else units:
            streams[f"stock-{self.warehouse}+{item['sku']}"] += item["quantity"]
        return streams


@dataclass(slots=True)
class RefundShare:
    """The part of a refund that applies to one parcel.

    `state` is owed, refunded, refused, bounced, elsewhere or withdrawn.
    """

    amount: int
    state: str = "owed"


@dataclass(slots=True)
class OrderModel:
    """The state of an order after the events applied so far.

    `refunds` is keyed by refund number and fulfillment ID. `refunding` is the idempotency key of the refund in
    progress. `ships_complete` means that the parcels must wait for missing units. `declined` is the result of the
    latest authorization, and `unbilled_returns` counts the units of all returns that were requested for surplus.

    `placed` has the lines and the total after all edits. `editing` is the pending edit, and `edited_out` the part of
    `cancelled` that edits removed. `surcharges` has the captured payments for edits, which count in no other amount.
    """

    order_id: str
    placed: Row = field(default_factory=dict)
    placed_position: int = 0
    last: Event | None = None
    risk: str | None = None
    holds: list[str] = field(default_factory=list)
    cancelling: bool = False
    cancel_reason: str | None = None
    outcome: str | None = None
    assigned: dict[str, Row] = field(default_factory=dict)
    backorders: list[Row] = field(default_factory=list)
    cancelled: Counter[int] = field(default_factory=Counter)
    parcels: dict[int, Parcel] = field(default_factory=dict)
    authorized: int | None = None
    captured: dict[str, int] = field(default_factory=dict)
    voided: int = 0
    has_void: bool = False
    void_failed: bool = False
    refunds: dict[tuple[int, str], RefundShare] = field(default_factory=dict)
    refunding: str = ""
    # The amount of each refund at the provider and the shares that were unsent at its time, by reference
    external_refunds: dict[str, tuple[int, list[tuple[int, str]]]] = field(default_factory=dict)
    address_changed: bool = False
    text_changes: tuple[Row, ...] = ()
    unknown: bool = False
    declined: bool = False
    ships_complete: bool = False
    unbilled_returns: Counter[int] = field(default_factory=Counter)
    failed_steps: list[str] = field(default_factory=list)
    editing: Row | None = None
    edits: int = 0
    edited_out: Counter[int] = field(default_factory=Counter)
    surcharges: dict[str, int] = field(default_factory=dict)

    @property
    def ordered(self) -> Counter[int]:
        """The ordered quantity of each line."""
        return Counter({line["number"]: line["quantity"] for line in self.placed.get("lines", [])})

    @property
    def digital_lines(self) -> set[int]:
        return {line["number"] for line in self.placed["lines"] if line.get("digital")}

    @property
    def refunded(self) -> int:
        """The amount refunded to the customer, through the gateway or by other means."""
        paid = sum(share.amount for share in self.refunds.values() if share.state == "refunded")
        settled = Counter({key: share.amount for key, share in self.refunds.items() if share.state == "elsewhere"})
        for amount, unsent in self.external_refunds.values():
            paid += amount
            rest = amount
            for key in unsent:  # staff have settled such a share because the refund at the provider had paid it
                covered = min(rest, settled[key])
                settled[key] -= covered
                rest -= covered
        return paid + settled.total()

    def active_parcels(self) -> list[Parcel]:
        """Return the parcels that were not cancelled."""
        return [parcel for parcel in self.parcels.values() if parcel.state != "stood_down" and not parcel.sent_anyway]

    def shipped_parcels(self) -> list[Parcel]:
        """Return the parcels that were handed over to the carrier."""
        return [parcel for parcel in self.active_parcels() if parcel.state in SHIPPED_STATES]

    def shipped(self) -> Counter[int]:
        """Return the shipped quantity of each line."""
        shipped = Counter[int]()
        for item in (units for parcel in self.shipped_parcels() for units in parcel.units):
            shipped[item["line"]] += item["quantity"]
        return shipped

    def is_incomplete(self) -> bool:
        """Return whether a `ship-complete` order has lost or gained units that no parcel contains yet."""
        assigned = by_line(item for assignment in self.assigned.values() for item in assignment["units"])
        return self.ships_complete and bool(self.ordered - self.cancelled - assigned)

    def owed_surplus(self) -> Counter[int]:
        """Return the units that the order still has to ship, although they have left unplanned and will stay away."""
        kept = [parcel.surplus for parcel in self.parcels.values() if parcel.state not in ("lost", "returned")]
        away = sum(kept, Counter[int]()) - self.unbilled_returns
        for bundle in self.placed.get("bundles", []):  # a part of a bundle cannot count as its shipment
            recipe = {line: part["quantity"] for line, part in enumerate(bundle["components"], bundle["first"])}
            whole = min(away[line] // each for line, each in recipe.items())
            for line, each in recipe.items():
                away[line] = whole * each
        return away & (self.ordered - self.cancelled - self.shipped())

    def unpaid_surplus(self) -> list[Parcel]:
        """Return the parcels that were accepted as a shipment, and are neither captured nor settled."""
        accepted = [parcel for parcel in self.parcels.values() if parcel.source and parcel.settled is None]
        return [parcel for parcel in accepted if parcel.fulfillment_id not in self.captured]

    def parcel_of(self, event: Event) -> Parcel:
        """Return the parcel to whose stream the event belongs."""
        return self.parcels[split_fulfillment(event.subject)[1]]

    def required_allocations(self) -> Counter[tuple[str, str]]:
        """Return the quantities that must be allocated to unshipped parcels, by stock stream and fulfillment ID."""
        promised = Counter[tuple[str, str]]()
        for parcel in self.parcels.values():
            if parcel.state in ("planned", "labelled", "picking"):
                for stream, quantity in parcel.by_stream().items():
                    promised[stream, parcel.fulfillment_id] += quantity
        return promised

    def price_of(self, parcels: Iterable[Parcel]) -> int:
        """Return what the gateway collects for these parcels, prorating each line's amount cumulatively.

        Shipping and fees are due with the first physical unit, if the order has any. Outside payments are used first.
        """
        units = Counter[int]()
        for parcel in parcels:
            for item in parcel.units:
                units[item["line"]] += item["quantity"]
        return self.price_of_units(units)

    def price_of_units(self, units: Counter[int]) -> int:
        """Return what the gateway collects for these quantities by line."""
        price = max(0, self.gross_price(units) - sum(part["amount"] for part in self.placed.get("settled", [])))
        return int(price - price % self.placed.get("amount_step", 1))

    def gross_price(self, units: Counter[int]) -> int:
        """Return the price of these quantities by line with shipping and fees, however it is paid."""
        price = sum(line["amount"] * units[line["number"]] // line["quantity"] for line in self.placed["lines"])
        if units.keys() & (self.ordered.keys() - self.digital_lines or self.digital_lines):
            price += sum(charge["amount"] for charge in (self.placed["shipping"], *self.placed.get("fees", [])))
        return int(price)

    def apply(self, event: Event) -> None:
        """Apply an event from any of the order's streams."""
        change = _surcharge_changed if event.surcharge else _HANDLERS.get(event.type)
        if change is not None:
            change(self, event)
        if event.category != "stock":
            self.last = event


def by_line(units: Iterable[Row]) -> Counter[int]:
    """Count units by order line."""
    return sum((Counter({item["line"]: item["quantity"]}) for item in units), Counter[int]())


def _placed(model: OrderModel, event: Event) -> None:
    model.placed, model.placed_position = event.data, event.position


def _risk(model: OrderModel, event: Event) -> None:
    model.risk = event.data["decision"]


def _held(model: OrderModel, event: Event) -> None:
    model.holds.append(event.data["reason"])


def _released(model: OrderModel, event: Event) -> None:
    if event.data["reason"] in model.holds:  # several holds can have one reason
        model.holds.remove(event.data["reason"])


def _planned(model: OrderModel, event: Event) -> None:
    model.assigned.update({item["fulfillment_id"]: item for item in event.data["assignments"]})
    model.backorders = [item for item in event.data["backorders"] if item["units"]["quantity"]]


def _cancelling(model: OrderModel, event: Event) -> None:
    model.cancelling = True
    if not event.data.get("units"):
        model.holds = []


def _not_cancelling(model: OrderModel, event: Event) -> None:
    model.cancelling = False


def _cancelled(model: OrderModel, event: Event) -> None:
    model.cancelling, model.cancel_reason = False, event.data["reason"]
    model.cancelled += by_line(event.data["units"])
    _end_plans(model, event)


def _edit_requested(model: OrderModel, event: Event) -> None:
    model.editing = event.data


def _edit_ended(model: OrderModel, event: Event) -> None:
    model.editing = None


def _paid_elsewhere(model: OrderModel, event: Event) -> None:
    part = {"by": "elsewhere", "amount": event.data["amount"]["amount"]}
    model.placed = {**model.placed, "settled": [*model.placed.get("settled", []), part]}


def _shop_payment_reversed(model: OrderModel, event: Event) -> None:
    settled = [dict(part) for part in model.placed["settled"]]
    for index in event.data["parts"]:
        settled[index]["paid_later"] = True
    model.placed = {**model.placed, "settled": settled, "wait_for_payment": event.data["wait_for_payment"]}


def _edited(model: OrderModel, event: Event) -> None:
    data, placed = event.data, model.placed
    settled = [*placed.get("settled", []), *([data["settled"]] if "settled" in data else [])]
    model.placed = {**placed, "lines": placed["lines"] + data["lines"], "total": data["total"], "settled": settled}
    if placed.get("cash_on_delivery") and data.get("settled", {}).get("paid_later"):
        model.placed["cash_on_delivery"] += data["settled"]["amount"]
    model.placed["bundles"] = placed.get("bundles", []) + data.get("bundles", [])
    model.cancelled += by_line(data["units"])
    model.edited_out += by_line(data["units"])
    model.editing, model.edits, model.risk = None, model.edits + 1, None
    model.ships_complete |= bool(data["lines"] and model.parcels) and placed["policy"] == "ship-complete"
    _end_plans(model, event)


def _surcharge_changed(model: OrderModel, event: Event) -> None:
    if event.type == "Captured" or event.data.get("taken"):
        model.surcharges[f"{event.subject}+s{event.surcharge}+0"] = event.data["amount"]["amount"]


def _extended(model: OrderModel, event: Event) -> None:
    _end_plans(model, event)
    added = event.data["added"]
    before = model.assigned.get(added["fulfillment_id"], {}).get("units", [])
    model.assigned[added["fulfillment_id"]] = {**added, "units": _add_units(before, added["units"])}
    if event.data["was_cancelled"]:
        model.cancelled -= by_line(added["units"])


def _end_plans(model: OrderModel, event: Event) -> None:
    model.backorders = [item for item in event.data.get("backorders", []) if item["units"]["quantity"]]
    model.assigned.update({item["fulfillment_id"]: item for item in event.data.get("reduced", [])})
    for fulfillment_id in event.data["stood_down"]:
        model.assigned.pop(fulfillment_id, None)


def _add_units(units: list[Row], added: list[Row]) -> list[Row]:
    items, total = {item["line"]: item for item in (*units, *added)}, by_line((*units, *added))
    return [{**item, "quantity": total[line]} for line, item in items.items()]


def _subtract_units(units: list[Row], removed: list[Row]) -> list[Row]:
    removed_by_line = {item["line"]: item["quantity"] for item in removed}
    remaining = [{**item, "quantity": item["quantity"] - removed_by_line.get(item["line"], 0)} for item in units]
    return [item for item in remaining if item["quantity"]]


def _reduced(model: OrderModel, event: Event) -> None:
    fulfillment_id = event.data["fulfillment_id"]
    assignment = model.assigned[fulfillment_id]
    model.assigned[fulfillment_id] = {**assignment, "units": _subtract_units(assignment["units"], event.data["units"])}
    model.ships_complete = event.schema > 1 and model.placed["policy"] == "ship-complete"


def _address_changed(model: OrderModel, event: Event) -> None:
    model.placed = {**model.placed, "country": event.data["country"]}
    model.risk, model.address_changed = None, True


def _texts_changed(model: OrderModel, event: Event) -> None:
    model.risk = None
    model.text_changes += (event.data,)


def _units_removed(model: OrderModel, event: Event) -> None:
    parcel = model.parcels[split_fulfillment(event.subject)[1]]
    parcel.units = _subtract_units(parcel.units, event.data["units"])
    parcel.removed += by_line(event.data["units"])


def _split_off(model: OrderModel, event: Event) -> None:
    """The units of a warehouse service's box have shipped, so they can no longer leave in this parcel."""
    _units_removed(model, event)
    parcel = model.parcel_of(event)
    if "pick" in event.data:
        parcel.removed -= by_line(event.data["units"])
    if event.data.get("takes_label"):
        parcel.tracking = None
        parcel.own_label = False
        parcel.state = "planned" if parcel.state == "labelled" else parcel.state


def _pick_withdrawn(model: OrderModel, event: Event) -> None:
    parcel = model.parcel_of(event)
    parcel.state = "planned" if parcel.kind == "shipment" and parcel.tracking is None else "labelled"


def _units_restored(model: OrderModel, event: Event) -> None:
    parcel = model.parcel_of(event)
    parcel.units = _add_units(parcel.units, event.data["units"])
    parcel.removed -= by_line(event.data["units"])


def _units_added(model: OrderModel, event: Event) -> None:
    parcel = model.parcel_of(event)
    parcel.units, parcel.outdated_label = _add_units(parcel.units, event.data["units"]), parcel.own_label


def _units_renumbered(model: OrderModel, event: Event) -> None:
    parcel, before, after = model.parcel_of(event), event.data["before"], event.data["after"]
    if event.data.get("were_removed"):
        parcel.removed = parcel.removed - by_line(before) + by_line(after)
    else:
        parcel.units = _add_units(_subtract_units(parcel.units, _add_units([], before)), after)
        parcel.outdated_label |= event.data.get("outdates_label", False)


def _units_taken_out(model: OrderModel, event: Event) -> None:
    """Earlier releases, which had no edits, kept the label after a partial cancellation."""
    _units_removed(model, event)
    if model.edits:
        _label_outdated(model, event)


def _label_outdated(model: OrderModel, event: Event) -> None:
    parcel = model.parcel_of(event)
    parcel.outdated_label = parcel.own_label


def _label_purchased(model: OrderModel, event: Event) -> None:
    _set_parcel_state("labelled")(model, event)
    parcel = model.parcel_of(event)
    parcel.own_label, parcel.outdated_label = event.data.get("followed", True), False


def _stood_down(model: OrderModel, event: Event) -> None:
    parcel = model.parcel_of(event)
    parcel.state = "stood_down"
    parcel.removed += by_line(parcel.units)


def _sent_anyway(model: OrderModel, event: Event) -> None:
    """Record the surplus. Schema 1 names no units, and its tracking number is unreliable."""
    parcel, units = model.parcel_of(event), event.data.get("units", [])
    parcel.surplus += by_line(units)
    parcel.removed -= by_line(units)
    if parcel.state == "sent_anyway":
        parcel.units = _add_units(parcel.units, units)
    elif parcel.state == "stood_down":
        parcel.state, parcel.sent_anyway = "sent_anyway", True
        if units:
            parcel.units = units
            _tracking_set(model, event)


def _accepted(model: OrderModel, event: Event) -> None:
    parcel = model.parcel_of(event)
    parcel.units, parcel.source, parcel.sent_anyway = event.data["units"], event.data["source"], False
    parcel.state = "delivered" if parcel.state == "delivered" else "handed_over"
    model.parcels.get(event.data["source"], parcel).surplus -= by_line(parcel.units)
    _tracking_set(model, event)


def _tracking_set(model: OrderModel, event: Event) -> None:
    parcel = model.parcel_of(event)
    parcel.tracking, parcel.carrier = event.data["tracking"], event.data["carrier"]


def _delivery_withdrawn(model: OrderModel, event: Event) -> None:
    parcel = model.parcel_of(event)
    parcel.state = "sent_anyway" if parcel.sent_anyway else "handed_over"


def _return_requested(model: OrderModel, event: Event) -> None:
    if event.data.get("unbilled"):
        model.unbilled_returns += by_line(event.data["units"])


def _undelivered(model: OrderModel, event: Event) -> None:
    model.parcels[split_fulfillment(event.subject)[1]].state = event.data["fate"]


def _closed(model: OrderModel, event: Event) -> None:
    model.outcome = event.data["outcome"]


def _authorized(model: OrderModel, event: Event) -> None:
    before = model.authorized or 0
    model.voided = before - sum(model.captured.values())  # the previous authorization has lapsed
    model.authorized, model.unknown = before + event.data["amount"]["amount"], False
    model.void_failed = model.declined = False


def _declined(model: OrderModel, event: Event) -> None:
    _outcome_known(model, event)
    model.declined = True


def _captured(model: OrderModel, event: Event) -> None:
    model.captured[event.data["fulfillment_id"]] = event.data["amount"]["amount"]
    if number := split_fulfillment(event.data["fulfillment_id"])[1]:  # 0 is a checkout charge for unshipped goods
        model.parcels[number].money = None
    model.unknown = False


def _captured_externally(model: OrderModel, event: Event) -> None:
    model.captured[event.data["capture_id"]] = event.data["amount"]["amount"]


def _refunded_externally(model: OrderModel, event: Event) -> None:
    unsent = [key for key, share in model.refunds.items() if share.state in ("owed", "refused", "bounced")]
    model.external_refunds[event.data["reference"]] = event.data["amount"]["amount"], unsent


def _external_refund_failed(model: OrderModel, event: Event) -> None:
    model.external_refunds.pop(event.data["reference"], None)


def _capture_failed(model: OrderModel, event: Event) -> None:
    if is_upfront(event.data["fulfillment_id"]):
        model.declined = True
    else:
        model.parcels[split_fulfillment(event.data["fulfillment_id"])[1]].money = "unpaid"
    model.unknown = False


def _settled(model: OrderModel, event: Event) -> None:
    parcel = model.parcels[split_fulfillment(event.data["fulfillment_id"])[1]]
    parcel.money, parcel.settled = event.data["how"], event.data["amount"]["amount"]


def _refund_approved(model: OrderModel, event: Event) -> None:
    for share in event.data["shares"]:
        model.refunds[event.data["number"], share["fulfillment_id"]] = RefundShare(share["amount"]["amount"])


def _refunding(model: OrderModel, event: Event) -> None:
    model.refunding = event.data["key"]


def _set_refund_state(state: str) -> Callable[[OrderModel, Event], None]:
    def change(model: OrderModel, event: Event) -> None:
        share = model.refunds[event.data["number"], event.data["fulfillment_id"]]
        share.state = state or event.data["how"]
        if event.data.get("key") == model.refunding:
            model.refunding, model.unknown = "", False

    return change


def _voided(model: OrderModel, event: Event) -> None:
    model.has_void = True
    model.voided, model.unknown = model.voided + event.data["amount"]["amount"], False


def _void_failed(model: OrderModel, event: Event) -> None:
    model.void_failed, model.unknown = True, False


def _outcome_known(model: OrderModel, event: Event) -> None:
    model.unknown, model.refunding = False, ""


def _outcome_unknown(model: OrderModel, event: Event) -> None:
    model.unknown = True


def parcel_kind(created: Event) -> str:
    """Return `digital`, `pickup`, `unlabelled` or `shipment` for a `FulfillmentCreated` event."""
    if created.data.get("warehouse") == "":
        return "digital"
    if created.data.get("buys_label"):
        return "unlabelled"
    return "pickup" if created.data.get("sender") == "customer" else "shipment"


def _created(model: OrderModel, event: Event) -> None:
    fulfillment_id, data = event.subject, event.data
    number = split_fulfillment(fulfillment_id)[1]
    model.parcels[number] = Parcel(fulfillment_id, number, data["warehouse"], data["units"], parcel_kind(event))
    model.parcels[number].untracked = data.get("untracked", False)


def _set_parcel_state(state: str) -> Callable[[OrderModel, Event], None]:
    """Return a handler that sets the parcel's state, and its tracking number if the event has one."""

    def change(model: OrderModel, event: Event) -> None:
        parcel = model.parcels[split_fulfillment(event.subject)[1]]
        parcel.state = state
        if "tracking" in event.data:
            _tracking_set(model, event)

    return change


def _deadline_set(model: OrderModel, event: Event) -> None:
    parcel = model.parcels[split_fulfillment(event.subject)[1]]
    parcel.due, parcel.ready_for_pickup = parse_timestamp(event.data["due"]).isoformat(), event.type == "ReadyForPickup"


def _failed(model: OrderModel, event: Event) -> None:
    name = "{step}/{part}/{ordinal}".format(**event.data)
    model.failed_steps = [*(item for item in model.failed_steps if item != name), name]


def _retried(model: OrderModel, event: Event) -> None:
    name = "{step}/{part}/{ordinal}".format(**event.data)
    model.failed_steps = [item for item in model.failed_steps if item != name]


_HANDLERS: dict[str, Callable[[OrderModel, Event], Any]] = {
    "OrderPlaced": _placed,
    "RiskAssessed": _risk,
    "HoldPlaced": _held,
    "HoldReleased": _released,
    "FulfillmentPlanned": _planned,
    "CancellationRequested": _cancelling,
    "CancellationRefused": _not_cancelling,
    "LinesCancelled": _cancelled,
    "EditRequested": _edit_requested,
    "OrderEdited": _edited,
    "PaidElsewhere": _paid_elsewhere,
    "ShopPaymentReversed": _shop_payment_reversed,
    "EditRefused": _edit_ended,
    "AssignmentReduced": _reduced,
    "ShippingAddressChanged": _address_changed,
    "TextsChanged": _texts_changed,
    "AssignmentExtended": _extended,
    "OrderClosed": _closed,
    "OutcomeCorrected": _closed,
    "Authorized": _authorized,
    "AuthorizationDeclined": _declined,
    "Captured": _captured,
    "CapturedExternally": _captured_externally,
    "RefundedExternally": _refunded_externally,
    "ExternalRefundFailed": _external_refund_failed,
    "CaptureFailed": _capture_failed,
    "ParcelSettled": _settled,
    "Voided": _voided,
    "VoidedExternally": _voided,
    "VoidFailed": _void_failed,
    "RefundPromised": _refund_approved,
    "RefundStarted": _refunding,
    "Refunded": _set_refund_state("refunded"),
    "RefundRefused": _set_refund_state("refused"),
    "RefundBounced": _set_refund_state("bounced"),
    "RefundSettled": _set_refund_state(""),
    "OutcomeUnknown": _outcome_unknown,
    "OperationNotDone": _outcome_known,
    "FulfillmentCreated": _created,
    "LabelPurchased": _label_purchased,
    "LabelOutdated": _label_outdated,
    "UnitsAdded": _units_added,
    "UnitsRenumbered": _units_renumbered,
    "PickStarted": _deadline_set,
    "ReadyForPickup": _deadline_set,
    "PickAccepted": _set_parcel_state("picking"),
    "PickWithdrawn": _pick_withdrawn,
    "TrackingNamed": _tracking_set,
    "TrackingCorrected": _tracking_set,
    "SentAnyway": _sent_anyway,
    "ShipmentAccepted": _accepted,
    "DeliveryWithdrawn": _delivery_withdrawn,
    "UnitsRestored": _units_restored,
    "HandedOver": _set_parcel_state("handed_over"),
    "Delivered": _set_parcel_state("delivered"),
    "Undelivered": _undelivered,
    "UnitsTakenOut": _units_taken_out,
    "ShortPicked": _units_removed,
    "UnitsSplitOff": _split_off,
    "StoodDown": _stood_down,
    "ReturnRequested": _return_requested,
    "StepFailed": _failed,
    "StepRetried": _retried,
}


def fold(order_id: str, events: Iterable[Event]) -> OrderModel:
    """Replay the events of an order and return its state."""
    model = OrderModel(order_id)
    for event in events:
        model.apply(event)
    return model


@dataclass(slots=True)
class StockModel:
    """The stock of one SKU at one warehouse. `allocations` is keyed by fulfillment ID, `queue` by order ID.

    `carts` has the units of reservations by reference, and `reserved` those that an order in the queue does not lack.
    """

    received: int = 0
    adjusted: int = 0
    shipped: int = 0
    sold: int = 0
    transferred: int = 0
    known: bool = False
    deliveries: dict[str, dict[str, Any]] = field(default_factory=dict)
    allocations: Counter[str] = field(default_factory=Counter)
    queue: dict[str, int] = field(default_factory=dict)
    reserved: dict[str, int] = field(default_factory=dict)
    carts: Counter[str] = field(default_factory=Counter)
    last: Event | None = None

    @property
    def on_hand(self) -> int:
        return self.received + self.adjusted + self.transferred - self.shipped - self.sold

    @property
    def allocated(self) -> int:
        return self.allocations.total()

    def apply(self, event: Event) -> None:
        """Apply an event of the stock stream."""
        data, self.last = event.data, event
        self.known |= event.type in {"StockReceived", "StockAdjusted", "StockExpected", "StockTrackingChanged"}
        self._apply_to_delivery(event)
        match event.type:
            case "StockReceived":
                self.received += data["quantity"] - data.get("transferred", 0)
                self.transferred += data.get("transferred", 0)
            case "StockTransferred":
                self.transferred -= data["quantity"]
            case "StockAdjusted":
                self.adjusted += data["quantity"]
            case "StockAllocated":
                self.allocations[data["fulfillment_id"]] += data["quantity"]
            case "AllocationReleased" | "StockShipped":
                self.allocations[data["fulfillment_id"]] -= data["quantity"]
                self.shipped += data["quantity"] if event.type == "StockShipped" else 0
            case "StockBackordered":
                self.queue[data["order_id"]] = data["quantity"]
                self.reserved[data["order_id"]] = data.get("reserved", 0)
            case "StockReservationChanged":
                self.carts[data["reservation"]] = data["quantity"]
            case "StockSold":
                self.sold += data["quantity"]
            case "BackorderWithdrawn":
                self.queue.pop(data["order_id"], None)
            case _:
                pass

    def _apply_to_delivery(self, event: Event) -> None:
        data, name = event.data, event.data.get("delivery", "")
        if event.type == "StockExpected":
            self.deliveries[name] = {key: data[key] for key in ("quantity", "outstanding", "expected_on", "origin")}
        elif event.type == "StockReceived" and name in self.deliveries:
            self.deliveries[name]["outstanding"] -= data["quantity"]
        if name in self.deliveries and (
            event.type == "IncomingStockCancelled" or self.deliveries[name]["outstanding"] <= 0
        ):
            del self.deliveries[name]


def fold_stock(events: Iterable[Event]) -> StockModel:
    """Replay the events of a stock stream and return its state."""
    model = StockModel()
    for event in events:
        model.apply(event)
    return model
