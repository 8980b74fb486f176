"""The state of a fulfillment (one parcel), rebuilt from its events."""

from datetime import datetime
from typing import Literal, assert_never

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.fulfillment.events import (
    CallNotDone,
    CheckRequested,
    ContentsConfirmed,
    Delivered,
    DeliveryWithdrawn,
    Fate,
    FulfillmentCreated,
    FulfillmentEvent,
    HandedOver,
    HandOverRefused,
    HandOverStarted,
    LabelFailed,
    LabelOutdated,
    LabelPurchased,
    LabelRefunded,
    LabelRefundFailed,
    LabelRefundStarted,
    LabelStarted,
    LabelVoided,
    ParcelDetailsSet,
    ParcelPacked,
    ParcelUnpacked,
    PickAccepted,
    PickRefused,
    PickStarted,
    PickWithdrawn,
    ReadyForPickup,
    SentAnyway,
    ShipmentAccepted,
    ShortPicked,
    StandDownRefused,
    StandDownStarted,
    StoodDown,
    TrackingCorrected,
    TrackingNamed,
    Undelivered,
    UnitsAdded,
    UnitsRenumbered,
    UnitsRestored,
    UnitsSplitOff,
    UnitsTakenOut,
)
from orderwright.domain.values import Units, add_units, by_line, common_units, subtract_units

Call = Literal["label", "pick", "stand_down", "hand_over", "refund_label"]


class Fulfillment(Struct, frozen=True, kw_only=True):
    """The current state of one parcel.

    - `units`: its current contents.
    - `open`: the external call that was started and has no result yet.
    - `picking`: a warehouse service or the pick list has the parcel. `pick` is the service's reference and `due` the
      shipping deadline.
    - `packed`: the units last recorded as being in the box. They differ from `units` if the parcel changed afterward,
      and remain when it ships or is cancelled. Empty if the parcel was never packed, or was unpacked.
    - `leaving`: the warehouse service could not cancel the pick.
    - `followed`: the configured carrier can track the parcel.
    - `is_numbered`: `tracking` is a real tracking number at `carrier`.
    - `label_error`: the carrier's code if it rejected the latest label request.
    - `voidable`, `voided`: the current label can be, or was, voided at the shipping provider.
    - `paper_forms`: the number of customs forms to print with the last purchased label.
    - `outdated`: the contents have changed since the current label was bought.
    - `voidable_labels`: every voidable label that was bought for the parcel, oldest first.
    - `spare`: the tracking number of a purchased label that went unused because the parcel shipped with another.

    These fields describe how the goods differ from the plan:

    - `removed`: the units that were once meant to ship in the parcel. `missing` are those that a shortage took. They
      were written off, except for `intact`, the remaining components of their bundles.
    - `last_units`: the contents just before the parcel was emptied or cancelled.
    - `sent`: the units of `removed` that left anyway, and `sent_report` the first such event.
    - `sent_anyway`: the parcel left although it is cancelled.
    - `accepted`: the parcel's units left anyway and were accepted as its shipment.
    - `checks`: all requested checks. The first `confirmed` of them no longer question the contents. The first
      `repacked` were requested before staff last packed or unpacked the parcel.
    - `packed_for`: the values of `labels` and `address` when staff last packed the parcel.
    - `corrected`: an operator corrected the delivery outcome.
    """

    created: FulfillmentCreated | None = None
    units: tuple[Units, ...] = ()
    open: Call | None = None
    open_key: str = ""
    open_since: datetime | None = None
    labels: int = 0
    address: int = 0
    tracking: str | None = None
    carrier: str = ""
    tracking_url: str = ""
    details: ParcelDetailsSet | None = None
    label_error: str = ""
    voidable: bool = False
    paper_forms: int = 0
    voided: bool = False
    outdated: bool = False
    voidable_labels: tuple[LabelPurchased, ...] = ()
    picks: int = 0
    picking: bool = False
    picking_since: datetime | None = None
    pick: str = ""
    due: datetime | None = None
    packed: tuple[Units, ...] = ()
    ready_for_pickup: bool = False
    last_ready: ReadyForPickup | None = None
    ready_units: tuple[Units, ...] = ()
    times_ready: int = 0
    stand_downs: int = 0
    leaving: bool = False
    sent_anyway: bool = False
    hand_overs: int = 0
    handed_over: bool = False
    left_at: datetime | None = None
    followed: bool = True
    is_numbered: bool = True
    delivered: bool = False
    delivered_at: datetime | None = None
    undelivered: Fate | None = None
    stood_down: bool = False
    cancelled_at: datetime | None = None
    spare: str = ""
    label_refunds: int = 0
    label_refund: Literal["done", "refused"] | None = None
    removed: tuple[Units, ...] = ()
    missing: tuple[Units, ...] = ()
    intact: tuple[Units, ...] = ()
    last_units: tuple[Units, ...] = ()
    sent: tuple[Units, ...] = ()
    sent_report: SentAnyway | None = None
    accepted: ShipmentAccepted | None = None
    checks: tuple[CheckRequested, ...] = ()
    confirmed: int = 0
    repacked: int = 0
    packed_for: tuple[int, int] = (0, 0)
    corrected: bool = False

    def is_pickup(self) -> bool:
        """Return whether the customer collects the parcel at the store."""
        return self.created is not None and self.created.sender in {"customer", "service_pickup"}

    def buys_label(self) -> bool:
        """Return whether the warehouse buys the parcel's label."""
        return self.created is not None and self.created.buys_label

    def needs_label(self) -> bool:
        """Return whether Orderwright gets the parcel's label."""
        return not (self.is_pickup() or self.buys_label())

    def is_untracked(self) -> bool:
        """Return whether the parcel's units come from stock that Orderwright does not count."""
        return self.created is not None and self.created.untracked

    def service_name(self) -> str:
        """Return the ID of the warehouse if it named its own service, or an empty string for the default service."""
        return self.created.warehouse if self.created and self.created.own_service else ""

    def open_ordinal(self) -> int:
        """Return the sequence number of the pending call among the calls of its kind, or 0 if none is pending."""
        match self.open:
            case None:
                return 0
            case "label":
                return self.labels
            case "pick":
                return self.picks
            case "stand_down":
                return self.stand_downs
            case "hand_over":
                return self.hand_overs
            case "refund_label":
                return self.label_refunds
            case _:
                assert_never(self.open)

    def uses_label(self, label: LabelPurchased) -> bool:
        """Return whether the parcel is still meant to ship with this label."""
        return label.tracking == self.tracking and not self.stood_down and self.open != "refund_label"

    def useless_label(self) -> str:
        """Return the tracking number of an unused label that should be refunded, or an empty string."""
        is_used = self.sent_anyway and self.sent and self.sent_report and self.sent_report.tracking == self.tracking
        if self.label_refund or is_used:
            return ""
        return (self.stood_down and self.tracking) or self.spare

    def as_reported(self, event: SentAnyway) -> "Fulfillment":
        """Return a copy of a cancelled parcel with the tracking data of its actual shipment, for display.

        The aggregate's state keeps the original tracking number, which is needed to refund the unused label.
        """
        parcel = replace(self, left_at=event.at)
        if event.tracking == self.tracking:
            return parcel
        return replace(parcel, tracking=event.tracking, carrier=event.carrier, is_numbered=True, tracking_url="")

    def as_shipped(self) -> "Fulfillment":
        """Return the parcel for display. If it left despite its cancellation, show what left and how."""
        if not (self.sent_anyway and self.sent_report):
            return self
        return replace(self.as_reported(self.sent_report), units=self.sent or self.last_units)

    def has_left(self) -> bool:
        """Return whether the parcel has shipped, as planned or despite its cancellation."""
        return self.handed_over or self.sent_anyway

    def shipped_units(self) -> tuple[Units, ...]:
        """Return all units that left in the parcel, whether or not the customer is charged for them."""
        if self.accepted and self.sent:
            return self.sent
        return add_units(self.units, self.sent) if self.handed_over else self.as_shipped().units

    def reportable_units(self) -> tuple[Units, ...]:
        """Return the units that a report of the shipment may name: the contents, and all that were removed."""
        planned = () if self.stood_down or self.accepted else self.units
        return add_units(planned, self.removed) or self.units

    def may_be_packed(self) -> bool:
        """Return whether staff may have packed the parcel. Unlike a warehouse service, they confirm no change."""
        by_staff = self.created is not None and self.created.sender in {"person", "customer"}
        return by_staff and bool(self.picks or self.tracking) and not self.has_left()

    def needs_repacking(self) -> bool:
        """Return whether the parcel changed or was cancelled after it was packed, and is still in the warehouse."""
        is_wrong = self.packed and (self.stood_down or by_line(self.packed) != by_line(self.units))
        return bool(is_wrong or self.has_old_label()) and not self.has_left()

    def has_old_label(self) -> bool:
        """Return whether the label or the address was replaced after the parcel was packed."""
        return bool(self.packed) and self.packed_for != (self.labels, self.address)

    def under_way(self) -> bool:
        """Return whether the parcel is in transit."""
        return self.handed_over and not self.delivered and not self.undelivered

    def past_pivot(self) -> bool:
        """Return whether the carrier has the parcel, or could receive it without any further request."""
        return self.handed_over or self.picking or self.open in {"hand_over", "pick", "stand_down"}


def evolve(fulfillment: Fulfillment, event: FulfillmentEvent) -> Fulfillment:  # noqa: C901, PLR0911, PLR0912, PLR0915 - one case per event
    """Return the state after applying `event`."""
    match event:
        case FulfillmentCreated():
            return replace(fulfillment, created=event, units=event.units)
        case UnitsTakenOut() | ShortPicked() | UnitsSplitOff():
            return _apply_removal(fulfillment, event)
        case UnitsRestored():
            return _apply_restored(fulfillment, event)
        case UnitsAdded():
            return replace(fulfillment, units=add_units(fulfillment.units, event.units))
        case UnitsRenumbered():
            return _apply_renumbered(fulfillment, event)
        case LabelOutdated():
            details = replace(fulfillment.details, weight_g=0, size_cm=None) if fulfillment.details else None
            return replace(fulfillment, outdated=bool(fulfillment.tracking and fulfillment.followed), details=details)
        case LabelStarted(key=key, ordinal=ordinal, at=at, address=address):
            return replace(fulfillment, open="label", open_key=key, open_since=at, labels=ordinal, address=address)
        case LabelPurchased(tracking=tracking, carrier=carrier, followed=followed):
            return replace(
                fulfillment,
                open=None,
                tracking=tracking,
                carrier=carrier,
                followed=followed,
                is_numbered=followed,
                tracking_url=event.tracking_url,
                voidable=event.voidable,
                paper_forms=event.paper_forms,
                voidable_labels=fulfillment.voidable_labels + ((event,) if event.voidable else ()),
                label_error="",
            )
        case LabelFailed(code=code):
            return replace(fulfillment, open=None, label_error=code)
        case LabelVoided():
            return replace(fulfillment, voided=True)
        case ParcelDetailsSet():
            return replace(fulfillment, details=event)
        case HandOverRefused() | PickRefused() | CallNotDone():
            return replace(fulfillment, open=None)
        case PickStarted(key=key, ordinal=ordinal, due=due, at=at):
            address = event.address if fulfillment.buys_label() else fulfillment.address
            return replace(
                fulfillment, open="pick", open_key=key, open_since=at, picks=ordinal, due=due, address=address
            )
        case PickAccepted(reference=reference, at=at):
            return replace(fulfillment, open=None, picking=True, picking_since=at, pick=reference)
        case ParcelPacked(units=units):
            return replace(
                fulfillment,
                packed=units,
                packed_for=(fulfillment.labels, fulfillment.address),
                repacked=len(fulfillment.checks),
            )
        case ParcelUnpacked():
            return replace(fulfillment, packed=(), repacked=len(fulfillment.checks))
        case ReadyForPickup():
            return _apply_ready(fulfillment, event)
        case StandDownStarted(key=key, ordinal=ordinal, at=at):
            return replace(fulfillment, open="stand_down", open_key=key, open_since=at, stand_downs=ordinal)
        case PickWithdrawn():
            return replace(fulfillment, open=None, picking=False, pick="", leaving=False, ready_for_pickup=False)
        case StandDownRefused():
            return replace(fulfillment, open=None, leaving=True)
        case TrackingNamed(tracking=tracking, carrier=carrier):
            return _with_tracking(fulfillment, tracking, carrier)
        case TrackingCorrected():
            return _apply_tracking_corrected(fulfillment, event)
        case SentAnyway(units=units):
            sent, report = add_units(fulfillment.sent, units), fulfillment.sent_report or event
            return replace(fulfillment, sent_anyway=fulfillment.stood_down, sent=sent, sent_report=report)
        case ShipmentAccepted():
            return _apply_accepted(fulfillment, event)
        case CheckRequested():
            return replace(fulfillment, checks=(*fulfillment.checks, event), ready_units=())
        case ContentsConfirmed():
            return replace(fulfillment, confirmed=len(fulfillment.checks))
        case HandOverStarted(key=key, ordinal=ordinal, at=at):
            return replace(fulfillment, open="hand_over", open_key=key, open_since=at, hand_overs=ordinal)
        case HandedOver(at=at):
            return replace(fulfillment, open=None, handed_over=True, left_at=at, picking=False)
        case Delivered():
            return replace(fulfillment, delivered=True, delivered_at=event.at)
        case Undelivered(fate=fate):
            return replace(fulfillment, undelivered=fate)
        case DeliveryWithdrawn():
            return replace(fulfillment, delivered=False, delivered_at=None, undelivered=None, corrected=True)
        case StoodDown():
            return replace(
                fulfillment,
                stood_down=True,
                cancelled_at=event.at,
                picking=False,
                removed=add_units(fulfillment.removed, fulfillment.units),
                last_units=fulfillment.units or fulfillment.last_units,
            )
        case LabelRefundStarted(key=key, ordinal=ordinal, at=at):
            return replace(fulfillment, open="refund_label", open_key=key, open_since=at, label_refunds=ordinal)
        case LabelRefunded() | LabelRefundFailed():
            if not (fulfillment.stood_down or fulfillment.spare or fulfillment.handed_over):
                return replace(
                    fulfillment, open=None, tracking=None, tracking_url="", voidable=False, voided=False, outdated=False
                )
            done = isinstance(event, LabelRefunded)
            return replace(fulfillment, open=None, label_refund="done" if done else "refused")
        case _:
            assert_never(event)


def _apply_removal(fulfillment: Fulfillment, event: UnitsTakenOut | ShortPicked | UnitsSplitOff) -> Fulfillment:
    return replace(
        fulfillment,
        units=subtract_units(fulfillment.units, event.units),
        removed=add_units(fulfillment.removed, event.units),
        missing=add_units(fulfillment.missing, event.units if isinstance(event, ShortPicked) else ()),
        intact=add_units(fulfillment.intact, event.intact if isinstance(event, ShortPicked) else ()),
        last_units=fulfillment.units,
    )


def _apply_restored(fulfillment: Fulfillment, event: UnitsRestored) -> Fulfillment:
    """Once all units of a shortage are back, only their write-off is in doubt: the parcel may have contained them."""
    missing = subtract_units(fulfillment.missing, event.units)
    checks = []
    for check in fulfillment.checks:
        is_back = common_units(check.units, event.units) and not common_units(check.units, missing)
        checks.append(replace(check, cause="count") if check.cause == "shortage" and is_back else check)
    return replace(
        fulfillment,
        units=add_units(fulfillment.units, event.units),
        removed=subtract_units(fulfillment.removed, event.units),
        missing=missing,
        intact=common_units(fulfillment.intact, missing),
        checks=tuple(checks),
    )


def _apply_ready(fulfillment: Fulfillment, event: ReadyForPickup) -> Fulfillment:
    """`times_ready` counts the different contents that were ready. `ready_units` holds the last, until a check."""
    units = fulfillment.units
    times = fulfillment.times_ready + (units != fulfillment.ready_units)
    return replace(
        fulfillment, ready_for_pickup=True, due=event.due, last_ready=event, ready_units=units, times_ready=times
    )


def _apply_renumbered(fulfillment: Fulfillment, event: UnitsRenumbered) -> Fulfillment:
    """Move everything that is known about the units to their new lines."""
    causes = {"shortage", "removal"} if event.were_removed else {"addition"}
    checks, rest = [], event
    for check in fulfillment.checks:  # several checks can question one line, and each unit moves only once
        checks.append(replace(check, units=rest.apply_to(check.units)) if check.cause in causes else check)
        rest = rest.without(check.units) if check.cause in causes else rest
    fulfillment = replace(fulfillment, packed=event.apply_to(fulfillment.packed), checks=tuple(checks))
    if event.were_removed:
        names = ("removed", "missing", "intact", "last_units")
        return replace(fulfillment, **{name: event.apply_to(getattr(fulfillment, name)) for name in names})
    details = fulfillment.details
    if details:
        customs = {entry.line: entry for entry in details.customs}
        for old, new in zip(event.before, event.after, strict=True):
            if old.line in customs:
                customs.setdefault(new.line, replace(customs[old.line], line=new.line))
        details = replace(details, customs=tuple(customs.values()))
    outdated = fulfillment.outdated or event.outdates_label
    units = event.apply_to(fulfillment.units)
    ready_units = event.apply_to(fulfillment.ready_units)
    return replace(fulfillment, units=units, ready_units=ready_units, details=details, outdated=outdated)


def _with_tracking(fulfillment: Fulfillment, tracking: str, carrier: str) -> Fulfillment:
    """Use a tracking number that is not from the purchased label, which therefore goes unused."""
    return replace(
        fulfillment,
        tracking=tracking,
        carrier=carrier,
        followed=False,
        is_numbered=True,
        spare=(fulfillment.followed and fulfillment.tracking) or fulfillment.spare,
        tracking_url="",
        voided=False,
    )


def _apply_tracking_corrected(fulfillment: Fulfillment, event: TrackingCorrected) -> Fulfillment:
    if report := fulfillment.sent_report:
        fulfillment = replace(fulfillment, sent_report=replace(report, tracking=event.tracking, carrier=event.carrier))
    if fulfillment.sent_anyway:
        return fulfillment
    if event.tracking == fulfillment.tracking:
        return replace(fulfillment, carrier=event.carrier)
    if event.tracking == fulfillment.spare:  # the parcel left with the purchased label after all
        return replace(fulfillment, tracking=event.tracking, carrier=event.carrier, followed=True, spare="")
    return _with_tracking(fulfillment, event.tracking, event.carrier)


def _apply_accepted(fulfillment: Fulfillment, event: ShipmentAccepted) -> Fulfillment:
    if event.tracking and event.tracking != fulfillment.tracking:
        fulfillment = _with_tracking(fulfillment, event.tracking, event.carrier)
    return replace(
        fulfillment,
        units=event.units,
        accepted=event,
        handed_over=True,
        left_at=event.left_at,
        stood_down=False,
        sent_anyway=False,
        cancelled_at=None,
    )
