"""State machines that define the legal event sequences of each stream type.

Each table row lists a state, an event and the next state. Separate rules check conditions that depend on more than the
state, such as hold reasons and idempotency keys.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from tests.kit.checker.clients import SYSTEM_ACTORS
from tests.kit.checker.custom_step_model import step_violations
from tests.kit.checker.evidence import Event, is_upfront, parse_timestamp
from tests.kit.checker.reference_model import parcel_kind

Table = dict[tuple[str, str], str]

_ORDER = """
    new          OrderPlaced            open
    open         RiskAssessed           open
    open         HoldPlaced             open
    open         HoldReleased           open
    open         StockReserved          open
    open         ReservationLinked      open
    open         FulfillmentPlanned     planned
    open         CancellationRequested  cancelling
    open         CancellationRefused    open
    open         OrderClosed            closed
    planned      LinesCancelled         open
    cancelling   RiskAssessed           cancelling
    open         PaymentTokenChanged    open
    open         PaymentRetriesStopped  open
    open         PaidElsewhere          open
    open         ShopPaymentReversed    open
    closed       ShopPaymentReversed    closed
    open         ShippingAddressChanged open
    open         ContactChanged         open
    cancelling   ContactChanged         cancelling
    closed       ContactChanged         closed
    open         TextsChanged           open
    cancelling   TextsChanged           cancelling
    open         AssignmentReduced      open
    cancelling   CancellationRequested  cancelling
    cancelling   HoldPlaced             cancelling
    cancelling   HoldReleased           cancelling
    cancelling   PaymentTokenChanged    cancelling
    cancelling   PaymentRetriesStopped  cancelling
    cancelling   ShippingAddressChanged cancelling
    cancelling   AssignmentReduced      cancelling
    cancelling   LinesCancelled         open
    cancelling   CancellationRefused    open
    closed       RiskAssessed           closed
    closed       HoldReleased           closed
    closed       CancellationRefused    closed
    open         AssignmentExtended     open
    cancelling   AssignmentExtended     cancelling
    closed       AssignmentExtended     closed
    closed       PaymentTokenChanged    closed
    closed       OutcomeCorrected       closed
    open         EditRequested          open
    open         OrderEdited            open
    open         EditRefused            open
"""
_PAYMENT = """
    new          AuthorizationStarted   authorizing
    new          PaymentSyncRequested   unused
    new          PaymentSynced          unused
    new          CapturedExternally     unused
    unused       AuthorizationStarted   authorizing
    unused       VoidStarted            releasing
    releasing    Voided                 unused
    releasing    VoidFailed             unused
    releasing    OperationNotDone       unused
    releasing    OutcomeUnknown         releasing?
    declined     AuthorizationStarted   authorizing
    authorizing  Authorized             authorized
    authorizing  AuthorizationDeclined  declined
    authorizing  OutcomeUnknown         authorizing?
    authorizing  OperationNotDone       declined
    authorized   CaptureStarted         capturing
    capturing    Captured               authorized
    capturing    CaptureFailed          authorized
    capturing    OutcomeUnknown         capturing?
    capturing    OperationNotDone       authorized
    authorized   VoidStarted            voiding
    voiding      Voided                 voided
    voiding      VoidFailed             unvoidable
    voiding      OutcomeUnknown         voiding?
    authorized   AuthorizationExpiring  authorized
    unvoidable   AuthorizationExpiring  unvoidable
    voided       AuthorizationExpiring  voided
    declined     AuthorizationExpiring  declined
    authorized   VoidedExternally       voided
    unvoidable   VoidedExternally       voided
    authorized   ParcelSettled          authorized
    declined     ParcelSettled          declined
    voided       ParcelSettled          voided
    unvoidable   ParcelSettled          unvoidable
    authorized   AuthorizationStarted   authorizing
    voided       AuthorizationStarted   authorizing
    unvoidable   AuthorizationStarted   authorizing
    voiding      OperationNotDone       authorized
"""
_SURCHARGE = """
    new          AuthorizationStarted   authorizing
    authorizing  Authorized             authorized
    authorizing  AuthorizationDeclined  ended
    authorizing  OperationNotDone       ended
    authorizing  OutcomeUnknown         authorizing?
    authorized   CaptureStarted         capturing
    authorized   VoidStarted            voiding
    capturing    Captured               ended
    capturing    CaptureFailed          uncapturable
    capturing    OperationNotDone       uncapturable
    capturing    OutcomeUnknown         capturing?
    uncapturable VoidStarted            voiding
    voiding      Voided                 ended
    voiding      VoidFailed             ended
    voiding      OperationNotDone       ended
    voiding      OutcomeUnknown         voiding?
"""
_IDLE_STATES = ("unused", "authorized", "declined", "voided", "unvoidable")
_ALWAYS_LEGAL = (
    *("RefundPromised", "RefundBounced", "RefundSettled", "Disputed", "DisputeDecided", "PaymentKeysReserved"),
    *("PaymentSyncRequested", "PaymentSynced", "CapturedExternally", "RefundedExternally", "ExternalRefundFailed"),
    *("FraudAlertOpened", "FraudAlertClosed", "AuthorizationExpiryEstimated", "AuthorizationExpiryWarned"),
)
_FULFILLMENT = """
    new          FulfillmentCreated     created
    created      LabelStarted           labelling
    labelling    LabelFailed            created
    labelling    LabelPurchased         labelled
    labelling    CallNotDone            created
    labelled     LabelVoided            labelled
    handing      LabelVoided            handing
    ordering     LabelVoided            ordering
    picking      LabelVoided            picking
    recalling    LabelVoided            recalling
    leaving      LabelVoided            leaving
    gone         LabelVoided            gone
    created      ParcelDetailsSet       created
    labelled     ParcelDetailsSet       labelled
    readdressed  ParcelDetailsSet       readdressed
    ordering     ParcelDetailsSet       ordering
    picking      ParcelDetailsSet       picking
    recalling    ParcelDetailsSet       recalling
    leaving      ParcelDetailsSet       leaving
    labelled     HandOverStarted        handing
    handing      HandOverRefused        labelled
    handing      HandedOver             gone
    handing      CallNotDone            labelled
    created      UnitsTakenOut          created
    labelled     UnitsTakenOut          labelled
    created      ShortPicked            created
    labelled     ShortPicked            labelled
    labelled     LabelRefundStarted     readdressed
    readdressed  LabelRefunded          created
    readdressed  LabelRefundFailed      created
    readdressed  CallNotDone            labelled
    labelled     PickStarted            ordering
    ordering     PickAccepted           picking
    ordering     PickRefused            labelled
    ordering     CallNotDone            labelled
    picking      StandDownStarted       recalling
    recalling    PickWithdrawn          labelled
    recalling    StandDownRefused       leaving
    recalling    CallNotDone            picking
    picking      PickWithdrawn          labelled
    picking      PickRefused            picking
    leaving      PickRefused            leaving
    leaving      PickWithdrawn          labelled
    picking      ShortPicked            picking
    picking      StoodDown              owed
    created      UnitsSplitOff          created
    labelled     UnitsSplitOff          labelled
    picking      UnitsSplitOff          picking
    labelled     BoxSplitOff            labelled
    picking      BoxSplitOff            picking
    leaving      BoxSplitOff            leaving
    ordering     BoxSplitOff            ordering
    recalling    BoxSplitOff            recalling
    ordering     TrackingNamed          named
    recalling    TrackingNamed          named
    ordering     HandedOver             gone
    recalling    HandedOver             gone
    created      TrackingNamed          named
    labelled     TrackingNamed          named
    picking      TrackingNamed          named
    leaving      TrackingNamed          named
    named        HandedOver             gone
    labelled     HandedOver             gone
    picking      HandedOver             gone
    leaving      HandedOver             gone
    down         SentAnyway             down
    owed         SentAnyway             owed
    refunding    SentAnyway             refunding
    down         Delivered              down
    down         Undelivered            down
    owed         Delivered              owed
    owed         Undelivered            owed
    refunding    Delivered              refunding
    refunding    Undelivered            refunding
    gone         Delivered              delivered
    gone         Undelivered            undelivered
    created      StoodDown              down
    labelled     StoodDown              owed
    owed         LabelRefundStarted     refunding
    refunding    LabelRefunded          down
    refunding    LabelRefundFailed      down
    refunding    CallNotDone            owed
    created      UnitsRestored          created
    labelled     UnitsRestored          labelled
    created      UnitsAdded             created
    labelled     UnitsAdded             labelled
    created      LabelOutdated          created
    labelled     LabelOutdated          labelled
    created      ShipmentAccepted       gone
    down         ShipmentAccepted       gone
    owed         ShipmentAccepted       gone
"""
_PICKUP = """
    new          FulfillmentCreated     created
    created      PickStarted            ordering
    ordering     PickAccepted           picking
    picking      ReadyForPickup         ready
    picking      PickWithdrawn          created
    picking      StandDownStarted       recalling
    ready        PickWithdrawn          created
    ready        StandDownStarted       recalling
    recalling    PickWithdrawn          created
    collected    Delivered              delivered
    named        HandedOver             gone
    gone         Delivered              delivered
    gone         Undelivered            undelivered
    down         SentAnyway             down
    down         Delivered              down
    down         Undelivered            down
    created      UnitsRestored          created
    created      UnitsAdded             created
    created      LabelOutdated          created
    created      ShipmentAccepted       collected
    down         ShipmentAccepted       collected
"""
_AT_THE_STORE = """
    {state}      UnitsTakenOut          {state}
    {state}      UnitsSplitOff          {state}
    {state}      ShortPicked            {state}
    {state}      ParcelDetailsSet       {state}
    {state}      HandedOver             collected
    {state}      TrackingNamed          named
    {state}      StoodDown              down
"""
_DIGITAL = """
    new          FulfillmentCreated     created
    created      HandedOver             released
    released     Delivered              delivered
"""
_RETURN = """
    new          ReturnRequested        requested
    requested    ReturnApproved         approved
    requested    ReturnRejected         ended
    requested    ReturnCancelled        ended
    approved     ReturnCancelled        ended
    approved     ReturnReceived         received
    received     ReturnReceived         received
    received     ReturnSettled          ended
    new          ClaimOpened            claimed
    claimed      ReturnSettled          compensated
    compensated  ReturnReceived         compensated
"""
_RETURN_LABEL = """
    new          ReturnLabelRequested   ordered
    ordered      ReturnLabelCallStarted buying
    buying       ReturnLabelCallNotDone ordered
    buying       ReturnLabelFailed      new
    buying       ReturnLabelPurchased   bought
    bought       ReturnLabelCallStarted refunding
    refunding    ReturnLabelCallNotDone bought
    refunding    ReturnLabelFailed      ended
    refunding    ReturnLabelRefunded    ended
"""
START_BY_RESULT = {
    "Authorized": "AuthorizationStarted",
    "AuthorizationDeclined": "AuthorizationStarted",
    "Captured": "CaptureStarted",
    "CaptureFailed": "CaptureStarted",
    "Refunded": "RefundStarted",
    "RefundRefused": "RefundStarted",
    "Voided": "VoidStarted",
    "VoidFailed": "VoidStarted",
    "LabelPurchased": "LabelStarted",
    "LabelFailed": "LabelStarted",
    "PickAccepted": "PickStarted",
    "PickRefused": "PickStarted",
    "StandDownRefused": "StandDownStarted",
    "HandedOver": "HandOverStarted",
    "HandOverRefused": "HandOverStarted",
    "LabelRefunded": "LabelRefundStarted",
    "LabelRefundFailed": "LabelRefundStarted",
}
ABORT_EVENTS = {"OperationNotDone", "CallNotDone", "PickWithdrawn"}
"""Events that end the operation in progress, whatever its type."""


def _table(text: str) -> Table:
    rows = [line.split() for line in text.splitlines() if line]
    return {(state, event): after for state, event, after in rows}


def _with_refunds(table: Table) -> Table:
    """Add the refund transitions.

    A refund starts in an idle state and returns to it. A refund that fails after succeeding is rejected in an idle
    state. Refund decisions and disputes are legal in every state.
    """
    for state in _IDLE_STATES:
        refunding = f"refunding, {state}"
        table |= {
            (state, "RefundStarted"): refunding,
            (state, "RefundRefused"): state,
            (refunding, "OutcomeUnknown"): f"{refunding}?",
        }
        table |= {(refunding, end): state for end in ("Refunded", "RefundRefused", "OperationNotDone")}
    return table | {(state, event): state for state in set(table.values()) for event in _ALWAYS_LEGAL}


def _with_unused_labels(table: Table) -> Table:
    """Allow an unused label to be refunded after the parcel was shipped by other means."""
    for state in ("gone", "delivered", "undelivered"):
        refunding = f"{state}, label back"
        table |= {(state, "LabelRefundStarted"): refunding}
        table |= {(refunding, end): state for end in ("LabelRefunded", "LabelRefundFailed", "CallNotDone")}
    return table | {("gone, label back", end): f"{end.lower()}, label back" for end in ("Delivered", "Undelivered")}


def _with_used_labels(table: Table) -> Table:
    """Allow one box to leave with the parcel's label. That label can then be neither refunded nor used again."""
    during_pick = ("ordering", "picking", "recalling", "leaving")
    without_label = {state: f"{state}, no label" for state in during_pick} | {"labelled": "created", "owed": "down"}
    for (state, event), after in list(table.items()):
        if state in during_pick and event != "LabelVoided":
            table[without_label[state], event] = without_label.get(after, after)
        if event == "BoxSplitOff":
            table[state, "LabelledBoxSplitOff"] = without_label[state]
    return table | {("created", "BoxSplitOff"): "created"}  # a cancellation's response can list several boxes


def _with_late_reports(table: Table) -> Table:
    """Add checks, packing, and the reports that amend a parcel which has left. `_fulfillment_rules` restricts them."""
    for state in set(table.values()):
        table |= {(state, event): state for event in ("CheckRequested", "ParcelPacked", "ParcelUnpacked")}
        table |= {(state, event): state for event in ("ParcelPrinted", "PrintoutsDiscarded")}
        table |= {(state, event): state for event in ("UnitsRenumbered", "UnexpectedBoxReported")}
        stage, comma, label = state.partition(",")
        if stage in {"gone", "collected", "delivered", "undelivered", "down", "owed", "refunding"}:
            table |= {(state, event): state for event in ("SentAnyway", "ContentsConfirmed", "TrackingCorrected")}
            before = f"gone{comma}{label}" if stage in {"collected", "delivered", "undelivered"} else state
            table |= {(state, "DeliveryWithdrawn"): before}
    return table


def _without_labels(table: Table) -> Table:
    """Adapt the table to a parcel whose warehouse buys the label: it can be picked at once, and nothing is refunded."""
    after = {"created": "labelled", "owed": "down"}
    own = {key: state for key, state in table.items() if not key[1].startswith(("Label", "HandOver", "ParcelDetails"))}
    return {key: after.get(state, state) for key, state in own.items()} | {("labelled", "ShipmentAccepted"): "gone"}


_TABLES = {
    "order": _table(_ORDER),
    "payment": _with_refunds(_table(_PAYMENT)),
    "fulfillment": _with_late_reports(_with_unused_labels(_with_used_labels(_table(_FULFILLMENT)))),
}
_PARCEL_TABLES = {
    "shipment": _TABLES["fulfillment"],
    "unlabelled": _without_labels(_TABLES["fulfillment"]),
    "pickup": _with_late_reports(
        _table(_PICKUP + "".join(_AT_THE_STORE.format(state=state) for state in ("created", "picking", "ready")))
    ),
    "digital": _table(_DIGITAL),
}
_STOCK = {
    *("StockReceived", "StockAllocated", "StockBackordered", "BackorderWithdrawn", "AllocationReleased"),
    *("StockShipped", "StockAdjusted", "StockCounted", "StockExpected", "IncomingStockCancelled", "StockTransferred"),
    *("StockCountRequested", "StockTrackingChanged", "StockReservationChanged", "StockSold"),
}
_DELIVERY_RESULTS = (["Delivered"], ["Undelivered"])
FIRST_EVENTS = {category: [event for state, event in table if state == "new"] for category, table in _TABLES.items()}


def stream_violations(stream: str, events: Sequence[Event]) -> Iterator[str]:
    """Yield every violation of the stream's state machine and rules."""
    category = stream.partition("-")[0]
    if category not in _RULES:
        yield "unknown stream category"
        return
    for edit in sorted({event.surcharge for event in events} - {0}):
        surcharge = [event for event in events if event.surcharge == edit]
        yield from _illegal_transitions(_table(_SURCHARGE), surcharge)
        yield from _unpaired_results(surcharge)
    start = "unused" if events and events[0].surcharge else "new"  # an edit's payment can be refunded at once
    events = [event for event in events if not event.surcharge]
    if category in _TABLES:
        events = _merge_captures(events)
        table = _PARCEL_TABLES[parcel_kind(events[0])] if category == "fulfillment" else _TABLES[category]
        yield from _illegal_transitions(table, [_name_box(event) for event in _without_free_captures(events)], start)
        yield from _unpaired_results(events)
    yield from _RULES[category](events)


def _name_box(event: Event) -> Event:
    """Give the split of a box that a warehouse service has shipped its own type, because other transitions apply."""
    if event.type != "UnitsSplitOff" or "pick" not in event.data:
        return event
    return replace(event, type="LabelledBoxSplitOff" if event.data.get("takes_label") else "BoxSplitOff")


def _without_free_captures(events: Sequence[Event]) -> Sequence[Event]:
    """Omit the captures of zero after a void. They record that accepted goods cost nothing, and call no gateway."""
    void = next((event.version for event in events if event.type == "Voided"), None)
    later = [event for event in events if void is not None and event.version > void]
    free = {e.version for e in later if e.type in {"CaptureStarted", "Captured"} and not e.data["amount"]["amount"]}
    return [event for event in events if event.version not in free]


def _merge_captures(events: Sequence[Event]) -> Sequence[Event]:
    """Merge the per-parcel events of a multi-parcel capture into one event with the total amount."""
    merged: list[Event] = []
    for event in events:
        if event.type == "Captured" and merged and merged[-1].type == "Captured" and _same_capture(merged[-1], event):
            amount = merged[-1].data["amount"]
            total = {**amount, "amount": amount["amount"] + event.data["amount"]["amount"]}
            merged[-1] = replace(merged[-1], data={**merged[-1].data, "amount": total})
        else:
            merged.append(event)
    return merged


def _same_capture(first: Event, second: Event) -> bool:
    return all(first.data[name] == second.data[name] for name in ("key", "reference", "at"))


def _illegal_transitions(table: Table, events: Sequence[Event], state: str = "new") -> Iterator[str]:
    for event in events:
        next_state = table.get((state, event.type))
        if next_state is None and not (state.endswith("?") and event.type == "OutcomeUnknown"):
            next_state = table.get(("open" if state == "planned" else state.removesuffix("?"), event.type))
        if next_state is None:
            yield f"{event.type} (version {event.version}) while {state}"
            return
        state = next_state


def _unpaired_results(events: Sequence[Event]) -> Iterator[str]:
    """Check that each result matches the last started operation, including its key and amount."""
    started: Event | None = None
    for event in events:
        if event.type in START_BY_RESULT.values():
            started = event
        elif _ends_warehouse_call(event, started):
            started = None
        elif event.type in START_BY_RESULT and started is not None:
            yield from _result_mismatches(started, event)
            started = None
        elif event.type in ABORT_EVENTS:
            started = None
        elif event.type == "HandedOver" and not event.data["key"].endswith((":shipped", ":digital")):
            yield f"HandedOver (version {event.version}) has no matching request"


def _ends_warehouse_call(event: Event, started: Event | None) -> bool:
    """A reported shipment ends a pending call to the warehouse, because no response could change it."""
    is_report = event.type == "HandedOver" and event.data["key"].endswith(":shipped")
    return is_report and started is not None and started.type in ("PickStarted", "StandDownStarted")


def _result_mismatches(started: Event, ended: Event) -> Iterator[str]:
    if START_BY_RESULT[ended.type] != started.type:
        yield f"{ended.type} ends a {started.type}"
    for name in started.data.keys() & ended.data.keys() - {"at"}:
        if started.data[name] != ended.data[name]:
            yield f"{ended.type}: {name} is {ended.data[name]!r}, but {started.data[name]!r} was requested"


def _order_rules(events: Sequence[Event]) -> Iterator[str]:
    versions = 1 + sum(event.type in ("ShippingAddressChanged", "TextsChanged", "OrderEdited") for event in events)
    if sum(event.type == "RiskAssessed" for event in events) > versions:
        yield "risk was assessed twice"
    yield from _edit_rules(events)
    held: set[str] = set()
    for event in events:
        name = event.data.get("name") or event.data.get("reason", "")
        if event.type == "HoldPlaced" and name in held:
            yield f"held twice for {name}"
        if event.type == "HoldReleased" and name not in held:
            yield f"{name} was released without a hold"
        if event.type == "HoldReleased" and name.islower() and event.data["by"] in SYSTEM_ACTORS - {"timer"}:
            yield f"the named hold {name} was released by {event.data['by']}"
        if event.type == "FulfillmentPlanned" and event.data["assignments"] and held:
            yield f"planned while held for {', '.join(held)}"
        if event.type == "CancellationRequested" and "units" not in event.data:
            held.clear()
        held = held | {name} if event.type == "HoldPlaced" else held - {name}


def _edit_rules(events: Sequence[Event]) -> Iterator[str]:
    """Check that edits are numbered, never overlap, and are applied as requested or refused before the order closes."""
    pending, count = None, 0
    for event in events:
        if pending and event.type in ("EditRequested", "OrderClosed"):
            yield f"{event.type} while edit {count} is pending"
        if event.type == "EditRequested":
            pending, count = event.data, count + 1
            if event.data["number"] != count:
                yield f"edit {count} has the number {event.data['number']}"
        elif event.type in ("OrderEdited", "EditRefused"):
            names = event.data.keys() & {"number", "units", "lines"}
            if pending is None or any(event.data[name] != pending[name] for name in names):
                yield f"{event.type} (version {event.version}) does not match a pending edit"
            pending = None


def _payment_rules(events: Sequence[Event]) -> Iterator[str]:
    """Check that ordinals are consecutive, keys are unique, and a hard decline before any authorization is final."""
    keys = [event.data["key"] for event in events if event.type in START_BY_RESULT.values()]
    yield from (f"the key {key} was used twice" for key in set(keys) if keys.count(key) > 1)
    ordinals = [event.data["ordinal"] for event in events if event.type == "AuthorizationStarted"]
    if ordinals != [*range(1, len(ordinals) + 1)]:
        yield f"authorizations are numbered {ordinals}"
    types = [event.type for event in events]
    for index, event in enumerate(events):
        hard = event.type == "AuthorizationDeclined" and event.data["kind"] == "hard"
        if hard and types[index + 1 :] and "Authorized" not in types[:index]:
            yield "the payment continued after a hard decline"
    yield from _early_reauthorizations(events)


def _early_reauthorizations(events: Sequence[Event]) -> Iterator[str]:
    """Check that an authorization is replaced only after a void, or on request once it is fully captured."""
    held, may_replace = 0, True
    for event in events:
        match event.type:
            case "Authorized":
                held, may_replace = event.data["amount"]["amount"], False
            case "Captured":
                held -= event.data["amount"]["amount"]
            case "CaptureFailed" if is_upfront(event.data["fulfillment_id"]):
                may_replace = True
            case "AuthorizationExpiring":
                may_replace = True
            case "Voided" | "VoidFailed" | "VoidedExternally":
                held, may_replace = 0, True
            case "AuthorizationStarted" if held or not may_replace:
                yield f"AuthorizationStarted (version {event.version}) while authorized"
            case _:
                pass


def _fulfillment_rules(events: Sequence[Event]) -> Iterator[str]:
    types = [event.type for event in events]
    for index, event in enumerate(events):
        earlier = types[:index]
        has_left = bool({"HandedOver", "SentAnyway", "ShipmentAccepted"} & {*earlier})
        results = earlier.count("Delivered") + earlier.count("Undelivered") - earlier.count("DeliveryWithdrawn")
        match event.type:
            case "SentAnyway" if has_left and not event.data.get("units"):
                yield "was sent anyway twice"
            case "Delivered" | "Undelivered" if not has_left:
                yield "has a delivery result but was never shipped"
            case "Delivered" | "Undelivered" if results:
                yield "has two delivery results"
            case "DeliveryWithdrawn" if not results or types[index + 1 : index + 2] not in _DELIVERY_RESULTS:
                yield "DeliveryWithdrawn does not replace one delivery result with another"
            case "ContentsConfirmed" | "TrackingCorrected" if not has_left:
                yield f"{event.type} before the parcel left"
            case "ParcelPacked" | "ParcelUnpacked" | "ParcelPrinted" | "PrintoutsDiscarded" if has_left:
                yield f"{event.type} after the parcel left"
            case "ParcelPacked" if "StoodDown" in earlier or "PickAccepted" not in earlier:
                yield "ParcelPacked although the parcel is cancelled or was never on the pick list"
            case _:
                pass


def _return_rules(events: Sequence[Event]) -> Iterator[str]:
    """Check each return and its label separately. The numbers of credits and links can refer to other orders."""
    histories: dict[tuple[int, str], list[Event]] = {}
    for event in events:
        if event.type not in {"ReturnCredited", "ReplacementLinked", "ReturnRefundedInShop", "ReturnRestockedInShop"}:
            machine = _RETURN_LABEL if event.type.startswith("ReturnLabel") else _RETURN
            histories.setdefault((event.data["number"], machine), []).append(event)
    for (_, machine), history in histories.items():
        yield from _illegal_transitions(_table(machine), history)


def _stock_rules(events: Sequence[Event]) -> Iterator[str]:
    yield from (f"{event.type} is not a stock event" for event in events if event.type not in _STOCK)


def _reservation_rules(events: Sequence[Event]) -> Iterator[str]:
    last = "ReservationReleased"
    for event in events:
        is_legal = last == "ReservationPlaced" or (
            event.type == "ReservationPlaced" and last in {"ReservationReleased", "ReservationExpired"}
        )
        if not (is_legal and event.type.startswith("Reservation")):
            yield f"{event.type} follows {last}"
        if event.type == "ReservationExpired" and parse_timestamp(event.data["at"]) < parse_timestamp(
            event.data["until"]
        ):
            yield "expired early"
        last = event.type


def _process_rules(events: Sequence[Event]) -> Iterator[str]:
    done: set[tuple[str, int, int]] = set()
    failed: set[tuple[str, int, int]] = set()
    yield from step_violations(events)
    for event in events:
        if event.type in {"AttentionDismissed", "OutsideRefundApproved", "MoneyOwedSettled", "ShopChangeDetected"}:
            continue
        if event.type in {
            "ShopOrderRead",
            "ShopRefundRecorded",
            "ShopRefundRequested",
            "ParcelReported",
            "ShopConflictDetected",
            "ShopConflictResolved",
            "OutsideRefundWithdrawn",
            "EarlierRefundsDecided",
            "BankDetailsRecorded",
            "CommentAdded",
            "AwaitedPaymentReceived",
            "RecordedPaymentReversed",
            "ExcessKept",
            "ReplacementUnpaid",
            "ReplacementCashChanged",
            "AmountNoticePrepared",
            "EmailResendRequested",
            "LabelRateRefused",
            "ServiceMessageReceived",
        }:
            continue
        if event.type in {"ProviderAssigned", "ProviderChangeDetected"}:
            continue
        if event.type in {"RecoveryRequested", "RecoveryChecked", "DelayEmailPrepared"} or "CustomStep" in event.type:
            continue
        run = (event.data["step"], event.data["part"], event.data["ordinal"])
        match event.type:
            case "StepSucceeded":
                if run in done:
                    yield f"{run} succeeded twice"
                done.add(run)
            case "StepFailed":
                failed.add(run)
            case "StepRetried" | "StepDiscarded" | "StepRestored":
                if run not in failed:
                    yield f"{run} was {event.type.removeprefix('Step').lower()} without a failure"
                failed -= {run} if event.type == "StepRetried" else set()
            case _:
                yield f"{event.type} is not a process event"


def _dead_letter_rules(events: Sequence[Event]) -> Iterator[str]:
    """Check that a dead-lettered message is discarded and restored alternately."""
    discarded = False
    for event in events:
        match event.type:
            case "MessageRestored" if not discarded:
                yield "was restored without having been discarded"
            case "MessageDiscarded" if discarded:
                yield "was discarded twice"
            case "MessageRetried" | "MessageEdited" | "MessageDiscarded" | "MessageRestored":
                discarded = event.type == "MessageDiscarded"
            case _:
                yield f"{event.type} is not a dead letter event"


_RULES: dict[str, Callable[[Sequence[Event]], Iterator[str]]] = {
    "order": _order_rules,
    "payment": _payment_rules,
    "fulfillment": _fulfillment_rules,
    "returns": _return_rules,
    "stock": _stock_rules,
    "reservation": _reservation_rules,
    "process": _process_rules,
    "letter": _dead_letter_rules,
}
