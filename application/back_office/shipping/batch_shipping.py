"""Ship several parcels at once: plan the batch, which is also its preview, and then ship each planned parcel.

A batch only ships whole parcels that are on the pick list. Everything else is skipped with a reason, because a report
that a held or cancelled parcel has left must be a person's decision about that one parcel.

In a tracking file, each number stands for one box. A parcel can have several boxes, and records the number of the first.
Parcels from one warehouse to one address can share a box. Staff keep back the box of a skipped row, so the plan also
skips the other parcels in that box.
"""

import re
import shlex
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from hashlib import sha256

from msgspec.structs import astuple

from orderwright.application.back_office.shipping.commands import ShipParcel
from orderwright.application.back_office.shipping.order_references import OrderReferences
from orderwright.application.back_office.shipping.packer_question import (
    Question,
    may_have_old_paper,
    question_for_packer,
    reason_not_to_pack,
)
from orderwright.application.back_office.shipping.packing import ShipCheckedParcel
from orderwright.application.pipeline.commands.command import CommandContext, Transition
from orderwright.application.pipeline.commands.handler import CommandHandler, command_id
from orderwright.application.pipeline.commands.result import CAPTURE, CommandResult, Effect, Status
from orderwright.application.pipeline.commands.shared_commit import KeyedCommand, execute_all
from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.order_views import History, order_exists, read_each
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain import fulfillment as fulfillments
from orderwright.domain.errors import CommandRefused, DamagedKey, reason_text
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.process import OrderView, mark_shipped
from orderwright.domain.process.core.check_requests import CONTENT_CAUSES, questioned_units
from orderwright.domain.process.core.context import Changes, after, on_fulfillment
from orderwright.domain.process.payments.cash_on_delivery import PaymentOnDelivery, payment_on_delivery
from orderwright.domain.process.shipping.blockers import reason_not_to_ship
from orderwright.domain.process.shipping.corrections import change_to_check
from orderwright.domain.process.shipping.departures import require_parcel
from orderwright.domain.process.shipping.goods_checks import may_have_box
from orderwright.domain.process.shipping.parcel_state import parcel_state
from orderwright.domain.process.shipping.printouts import (
    awaits_printing,
    is_export_discarded,
    is_printed,
    needs_new_export,
)
from orderwright.domain.streams import fulfillment_number
from orderwright.domain.text import Part, Text, Wording, join
from orderwright.domain.values import Money

MAX_SHIPMENTS = 10_000
_PAGE_SIZE = 200
_UNPRINTED = "it was neither printed nor scanned, and nobody confirmed that it is packed"
_CHANGED = "its contents, address, label or amount changed since the preview; check the parcel and ship it again"
_UNPRINTED_SUFFIX = "-unprinted"
_ROUNDED = re.compile(r"[0-9]{15}0{3,}")  # spreadsheets keep 15 significant digits
_TOTALS: dict[str, tuple[Part, str]] = {
    "captured": (CAPTURE, ""),
    "deferred": (CAPTURE, " later"),
    "prepaid": ("use ", " already paid"),
    "unpaid": ("ship goods worth ", " unpaid (refunded or charged back)"),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Shipment:
    """A request to ship one parcel.

    `tracking` is None to ship with the parcel's label. `location` is the file name and line. If `previewed` is set,
    the parcel ships only if that is still its `digest`.
    """

    order_id: str
    parcel: int | None = None
    tracking: str | None = None
    carrier: str = ""
    location: str = ""
    previewed: str | None = None
    may_be_shop_number: bool = False  # `order_id` may be the order's number in a connected shop instead
    export_version: int | None = None  # set if the row has a reference from the address export
    other_id: str = ""  # the row's order number if it has such a reference, or else the text in its reference column
    problem: str = ""  # why the row identifies no parcel

    @property
    def name(self) -> str:
        return f"{self.order_id} parcel {self.parcel}" if self.parcel else self.order_id


@dataclass(frozen=True, slots=True)
class PlannedShipment:
    """A shipment with its parcel number, if that is known, and either the reason to skip it or its expected result."""

    shipment: Shipment
    skipped: str = ""
    result: CommandResult = CommandResult(status=Status.NO_CHANGE)  # noqa: RUF009 - immutable
    contents: str = ""
    question: Question | None = None
    code: str | None = None  # of the refusal that `skipped` describes
    payment: PaymentOnDelivery | None = None
    is_label_unprinted: bool = False
    is_unprinted: bool = False  # it ships only if the packer confirms that it is packed
    lacks_tracking: bool = False  # staff buy the label, and have not reported its number
    is_extra_row: bool = False  # another row ships the parcel
    is_extra_box: bool = False  # it is such a row, and has another tracking number

    @property
    def location(self) -> str:
        return self.shipment.location

    @property
    def digest(self) -> str:
        """A hash of what the preview shows. It is empty if the parcel will not ship."""
        if not self.result.applied:
            return ""
        digest = _hash(self.contents, self.result.effect, self.question, self.payment)
        return digest + _UNPRINTED_SUFFIX if self.is_unprinted else digest


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchShipper:
    """Ships one batch. Each parcel is stored whole or not at all, so repeating an interrupted batch ships the rest.

    With `asks_packer`, a changed parcel is planned with a `question` instead of being skipped, and one that is still to
    print with `is_unprinted`. The caller must pass such a plan's `digest` as `previewed` only if the packer has
    confirmed it. Without `asks_packer`, a parcel need not be printed, because a script may use other documents.
    """

    handler: CommandHandler
    actor: str
    key: str = ""
    asks_packer: bool = False

    def plan(self, shipments: Sequence[Shipment]) -> list[PlannedShipment]:
        """Decide what happens to each shipment, without changing anything."""
        if len(shipments) > MAX_SHIPMENTS:
            raise CommandRefused(f"a batch is limited to {MAX_SHIPMENTS:,} parcels; split the batch")
        shipments, ambiguous = self._with_order_ids(shipments)
        found = self._read_histories(shipment.order_id for shipment in shipments)
        histories = {order_id: each.events for order_id, each in found.items() if isinstance(each, History)}
        views = {order_id: each.view for order_id, each in found.items() if isinstance(each, History)}
        labels = _Labels(histories, shipments)
        plans = []
        for index, shipment in enumerate(shipments):
            if index in ambiguous:
                code = None if shipment.order_id else "not_found"
                plans.append(PlannedShipment(shipment, ambiguous[index], code=code))
                continue
            if shipment.order_id not in views:
                plans.append(PlannedShipment(shipment, str(found[shipment.order_id])))
                continue
            try:
                plans.append(self._identify(shipment, views[shipment.order_id], histories[shipment.order_id], labels))
            except CommandRefused as error:
                reason = reason_text(error, with_field=error.field in {"tracking", "carrier"})
                plans.append(PlannedShipment(shipment, reason, code=error.code))
        parcels = _rows_by_parcel(plans)
        for indexes in parcels:
            _mark_extra_rows(plans, indexes, views)
        self._skip_unequal_routes(plans, views)
        groups = parcels + _rows_by_box(plans)
        results = self._simulate_all(plans, views)
        while dependent := _dependent_rows(results, groups):
            plans = [dependent.get(index, plan) for index, plan in enumerate(plans)]
            results = self._simulate_all(plans, views)
        return results

    def ship_all(
        self, plans: Sequence[PlannedShipment], *, dry_run: bool = False
    ) -> Iterator[CommandResult | CommandRefused]:
        """Ship the planned parcels. Yield each plan's result, or the reason why it is skipped, now or by the plan."""
        to_ship = [] if dry_run else [plan for plan in plans if plan.result.applied and not plan.skipped]
        commands = [KeyedCommand(self._command(plan), self._key(plan.shipment.parcel)) for plan in to_ship]
        outcomes = execute_all(self.handler, commands, actor=self.actor)
        for plan in plans:
            if plan.skipped:
                refusal = CommandRefused(plan.skipped)
                refusal.code = plan.code
                yield refusal
            elif dry_run or not plan.result.applied:
                yield plan.result
            else:
                yield next(outcomes)

    def is_order(self, order_id: str) -> bool:
        return order_exists(self.handler.store, encode_id(order_id))

    def _read_histories(self, order_ids: Iterable[str]) -> dict[str, History | DamagedOrder]:
        histories: dict[str, History | DamagedOrder] = {}
        for page in batches(order_ids, _PAGE_SIZE):
            found = read_each(self.handler.store, sorted(set(map(encode_id, page))), History.of)
            histories |= {order_id: found[encode_id(order_id)] for order_id in page}
        return histories

    def _key(self, number: int | None) -> str:
        """Return one key per parcel, because keys are scoped to the order."""
        return self.key and f"{self.key}/{number}"

    def _command(self, plan: PlannedShipment) -> "_ShipPlannedParcel":
        item = plan.shipment
        return _ShipPlannedParcel(
            item.order_id,
            parcel=item.parcel,
            tracking=item.tracking or "",
            carrier=item.carrier,
            contents=plan.contents,
            export_version=item.export_version,
            must_be_printed=self.asks_packer and not plan.is_unprinted,
            answered=plan.question.revision if plan.question else "",
        )

    def _with_order_ids(self, shipments: Sequence[Shipment]) -> tuple[list[Shipment], dict[int, str]]:
        """Replace the shops' order numbers by IDs. Also return, by index, why a reference is ambiguous."""
        texts = [shipment.order_id for shipment in shipments if shipment.may_be_shop_number]
        texts += [shipment.other_id for shipment in shipments if shipment.other_id]
        references = OrderReferences(self.handler.store, texts, self.handler.now())
        resolved = list(shipments)
        ambiguous = _unidentified_rows(shipments, references)
        for index, shipment in enumerate(shipments):
            if shipment.may_be_shop_number:
                try:
                    order_id = references.order_id(shipment.order_id)
                    resolved[index] = replace(shipment, order_id=order_id, may_be_shop_number=False)
                except CommandRefused as error:
                    ambiguous[index] = error.reason
        return resolved, ambiguous

    def _identify(
        self,
        shipment: Shipment,
        view: OrderView,
        history: Sequence[RecordedEvent],
        labels: "_Labels",
    ) -> PlannedShipment:
        """Find the parcel that a shipment means, and whether this batch's key has already shipped it."""
        if view.order.placed is None:
            raise CommandRefused("there is no such order", code="not_found")
        command = ShipParcel(shipment.order_id, tracking=shipment.tracking or "", carrier=shipment.carrier)
        recorded = {event.meta.command_id for event in history}
        done = [number for number in view.fulfillments if command_id(command, self._key(number)) in recorded]
        number = shipment.parcel
        tracking = shipment.tracking
        owner = labels.parcel_of(shipment)
        if owner:
            number = owner
            tracking = _known_tracking(shipment, view, number)
        elif tracking is not None:
            _check_new_tracking(tracking)
        if number is None:
            number = done[0] if len(done) == 1 else _only_parcel(view, command)
        require_parcel(view, number)
        if not owner:  # so that an old row does not count as a box of the parcel
            _require_newest_export(view, number, command, shipment.export_version)
        status = Status.DUPLICATE if number in done else Status.NO_CHANGE
        return PlannedShipment(replace(shipment, parcel=number, tracking=tracking), result=CommandResult(status=status))

    def _skip_unequal_routes(self, plans: list[PlannedShipment], views: Mapping[str, OrderView]) -> None:
        """Skip the rows that share a tracking number, but not their warehouse and address."""
        for indexes in _rows_by_box(plans):
            rows = {index: plans[index].shipment for index in indexes if not plans[index].skipped}
            routes = {index: self._route(views[row.order_id], row.parcel or 0) for index, row in rows.items()}
            for index, row in rows.items():
                other = next((rows[n] for n, route in routes.items() if route != routes[index]), None)
                if other and not _is_reported(row, views):
                    reason = f"the same tracking number is also in {other.location or other.name}"
                    advice = "which has another address or warehouse; correct the wrong row"
                    plans[index] = PlannedShipment(row, f"{reason}, {advice}")

    def _route(self, view: OrderView, number: int) -> tuple[str, ...]:
        """Return the warehouse and the address, ignoring case and spacing. An unreadable address equals no other."""
        keys = self.handler.key_store
        person = None
        with suppress(DamagedKey):
            person = keys.decrypt_person(view.placed.person) if keys else None
        warehouse = view.fulfillments[number].warehouse()
        if person is None:
            return warehouse, view.order_id
        return warehouse, *(" ".join((part or "").casefold().split()) for part in astuple(person.ship_to))

    def _simulate_all(self, plans: Sequence[PlannedShipment], views: Mapping[str, OrderView]) -> list[PlannedShipment]:
        """Add the expected results in order, because the amount for a parcel depends on the order's earlier parcels."""
        now = self.handler.now()
        current = dict(views)
        results = list(plans)
        for index, plan in enumerate(plans):
            if not (plan.skipped or plan.is_extra_row):
                order_id = plan.shipment.order_id
                try:
                    results[index], current[order_id] = self._simulate(plan, current[order_id], now)
                except CommandRefused as error:
                    results[index] = PlannedShipment(plan.shipment, reason_text(error), code=error.code)
        return results

    def _simulate(self, plan: PlannedShipment, view: OrderView, now: datetime) -> tuple[PlannedShipment, OrderView]:
        """Return the plan with its expected result, and the order after the shipment."""
        shipment = plan.shipment
        number = shipment.parcel or 0
        require_parcel(view, number)
        _require_exported_label(view, number, self._command(plan))
        if mark_shipped.is_first_tracking(view.fulfillments[number], shipment.tracking or ""):
            return _plan_first_tracking(plan), view
        view_to_check = after(view, _discard_replaced_exports(view, number, shipment.export_version, self.actor, now))
        question = question_for_packer(view_to_check, number) if self.asks_packer else None
        command = self._command(replace(plan, question=question))
        if not _must_ship(view_to_check, number, command):
            notice = "" if plan.result.status is Status.DUPLICATE else "it has already shipped"
            return replace(plan, result=replace(plan.result, notice=notice)), view
        report = fulfillments.ReportShipped(tracking=command.tracking, carrier=command.carrier, by=self.actor, at=now)
        change = Transition.of(view, on_fulfillment(view, number, report))
        events = tuple(type(event).__name__ for _, event in change.events)
        result = CommandResult(status=Status.APPLIED, effect=command.effect(change), events=events)
        plan = PlannedShipment(shipment, result=result, contents=_contents(view, number), question=question)
        plan = replace(plan, payment=payment_on_delivery(view, number, tracking=command.tracking))
        plan = replace(plan, is_label_unprinted=awaits_printing(view, number, "label"))
        plan = replace(plan, lacks_tracking=not change.after.fulfillments[number].is_numbered)
        plan = replace(plan, is_unprinted=self.asks_packer and parcel_state(view, number).stage == "to_print")
        if plan.is_unprinted and shipment.previewed in {"", plan.digest.removesuffix(_UNPRINTED_SUFFIX)}:
            raise CommandRefused(_UNPRINTED)
        retry = "upload the file again" if shipment.tracking else "select it again"
        if question and shipment.previewed == "":
            raise CommandRefused(f"it has changed, and nobody confirmed its contents and label; {retry}")
        if shipment.previewed not in {None, plan.digest, plan.digest + _UNPRINTED_SUFFIX}:  # printing is no change
            raise CommandRefused(_CHANGED if shipment.previewed else f"the preview did not include it; {retry}")
        return plan, change.after


def describe_totals(effects: Iterable[Effect]) -> list[str]:
    """Return the sums of the shipments per currency, such as `capture EUR 20.00 and USD 5.00`."""
    sums: dict[str, Counter[str]] = {name: Counter() for name in _TOTALS}
    for effect in effects:
        for name, by_currency in sums.items():
            if money := getattr(effect, name):
                by_currency[money.currency] += money.amount
    totals: list[str] = []
    for name, (prefix, suffix) in _TOTALS.items():
        amounts = [Text(Money(amount=amount, currency=currency)) for currency, amount in sorted(sums[name].items())]
        if amounts:
            totals.append(Text(prefix, join(" and ", amounts), suffix))
    return totals


@dataclass(frozen=True, kw_only=True)
class _ShipPlannedParcel(ShipCheckedParcel):
    """Repeats the plan's checks in the transaction, so that a concurrent hold, cancellation or edit stops it."""

    ignored_fields = ("answered", "contents", "export_version", "must_be_printed")

    contents: str
    export_version: int | None
    must_be_printed: bool
    confirm: bool = True  # `decide` refuses a doubtful parcel

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        number = self._number(view)
        _require_exported_label(view, number, self)
        if mark_shipped.is_first_tracking(view.fulfillments[number], self.tracking):
            return ShipParcel.decide(self, view, context)
        discarded = _discard_replaced_exports(view, number, self.export_version, context.actor, context.now)
        is_unprinted = parcel_state(view, number).stage == "to_print"
        view = after(view, discarded)
        if not _must_ship(view, number, self):
            return ()
        if _contents(view, number) != self.contents:
            raise CommandRefused(_CHANGED)
        if self.must_be_printed and is_unprinted:
            raise CommandRefused(_UNPRINTED)
        return discarded + super().decide(view, context)


def _plan_first_tracking(plan: PlannedShipment) -> PlannedShipment:
    """Plan to add the row's tracking number to a parcel that has shipped without one."""
    if plan.shipment.previewed == "":
        raise CommandRefused("the preview did not include it; upload the file again")
    result = CommandResult(
        status=Status.APPLIED,
        effect=Effect(parcel=plan.shipment.parcel),
        events=(fulfillments.TrackingCorrected.__name__,),
        notice="it has already shipped, and only gets its tracking number",
    )
    return replace(plan, result=result)


def _require_exported_label(view: OrderView, number: int, command: _ShipPlannedParcel) -> None:
    """Raise `CommandRefused` if the row's label from a carrier's portal was replaced, or discarded by the packer."""
    parcel = require_parcel(view, number)
    if command.tracking in {"", parcel.as_shipped().tracking}:
        return
    _require_newest_export(view, number, command, command.export_version)
    accepts_number = mark_shipped.is_first_tracking(parcel, command.tracking) or not reason_not_to_pack(view, number)
    if is_export_discarded(parcel) and accepts_number:
        raise CommandRefused(
            "it was unpacked after its address was exported. Cancel this label in the carrier's portal, and export the "
            "address again. " + _advise_reporting_label(number, command)
        )


def _require_newest_export(view: OrderView, number: int, command: ShipParcel, version: int | None) -> None:
    """Raise `CommandRefused` if the row names another export than the newest. A person can also type a first one."""
    parcel = view.fulfillments[number]
    if version is None or version == max(parcel.exports, 1):
        return
    if version > parcel.exports:  # for example after a restore
        reason = "the row is from an export that Orderwright has no record of. Check the label's address. "
    else:
        reason = "the row is from an older export. Cancel this label in the carrier's portal. "
    advice = "" if parcel.has_left() else _advise_reporting_label(number, command)
    raise CommandRefused(Text(reason, advice) if advice else reason.removesuffix(". "))


def _discard_replaced_exports(view: OrderView, number: int, version: int | None, by: str, at: datetime) -> Changes:
    """Take a row of the newest export as the packer's answer that the box has no label from an earlier one."""
    parcel = view.fulfillments[number]
    replaced = parcel.replaced_exports()
    if not replaced or parcel.has_left() or version != parcel.exports or not is_printed(view, number, "address"):
        return ()
    discarded = fulfillments.PrintoutsDiscarded(printouts=replaced, by=by, at=at)
    return on_fulfillment(view, number, fulfillments.Record(event=discarded))


def _unidentified_rows(shipments: Sequence[Shipment], references: OrderReferences) -> dict[int, str]:
    """Return, by index, why a row names no order or two different ones.

    A portal may number its orders itself, and such a number can equal the ID of an unrelated order. A file shows this
    by an exported reference beside another number, or if half of its rows disagree. Its numbers alone then ship nothing.
    """
    problems = {index: shipment.problem for index, shipment in enumerate(shipments) if shipment.problem}
    others = {index: references.candidates(item.other_id) for index, item in enumerate(shipments) if item.other_id}
    agreeing = set()
    disagreeing = set()
    has_portal_numbers = False
    for index, orders in others.items():
        shipment = shipments[index]
        if shipment.other_id == shipment.order_id or shipment.order_id in orders:
            agreeing.add(index)
        elif not shipment.may_be_shop_number:
            has_portal_numbers = True
        elif orders and orders.isdisjoint(references.candidates(shipment.order_id)):
            disagreeing.add(index)
        elif orders:
            agreeing.add(index)
    has_portal_numbers = has_portal_numbers or 2 * len(disagreeing) >= len(shipments)
    for index, shipment in enumerate(shipments):
        is_doubtful = index in disagreeing or (has_portal_numbers and index not in agreeing)
        if not (is_doubtful and shipment.may_be_shop_number and references.candidates(shipment.order_id)):
            continue
        if index in disagreeing:
            cause = f"the row's order number is {shipment.order_id}, but its reference names order {shipment.other_id}"
        else:
            cause = "the row has no reference to this order, and the file's order numbers seem to be the portal's own"
        problems[index] = f"{cause}; correct the row, or name the column that has your order numbers"
    return problems


def _must_ship(view: OrderView, number: int, command: ShipCheckedParcel) -> bool:
    """Return False if the parcel has already shipped as reported. Raise `CommandRefused` if a batch must skip it."""
    parcel = require_parcel(view, number)
    single = _single_command(number, command)
    if parcel.has_left():
        if mark_shipped.has_other_tracking(parcel, command.tracking, command.carrier):
            shown = parcel.as_shipped()
            recorded = f"{shown.carrier} {shown.tracking or 'no tracking number'}".strip()
            raise CommandRefused(
                f"it has already shipped with {recorded}. If that is wrong, "
                + _run(f"{single} --correct", "correct it"),
                code="correction_required",
            )
        return False
    reason = reason_not_to_ship(view, number)
    if not reason and parcel.is_pickup():
        ready = f"orderwright parcels ready {shlex.quote(command.order_id)} --parcel {number}"
        raise CommandRefused("it is a store pickup. When it is packed, " + _run(ready, "mark it as ready"))
    if not reason and not parcel.picking:
        reason = "it is not on the pick list"
    if not reason and command.answered:
        return True
    has_unchecked_change = bool(change_to_check(view, number)) and not parcel.needs_repacking()
    needs_answer = not reason and (has_unchecked_change or may_have_old_paper(view, number))
    question = question_for_packer(view, number) if needs_answer else None
    if question:
        if command.tracking and needs_new_export(view, number):  # the reported number is likely that of the old label
            single = _single_command(number, command, tracking="<new number>")
        confirm = _run(f"{single} --confirm {question.revision}", "confirm that")
        raise CommandRefused(Text("it needs correction. ", question.instruction(), " When that is done, ", confirm))
    if not reason and parcel.needs_repacking():
        reason = "its contents or its label changed after it was packed"
    if reason and (parcel.needs_repacking() or questioned_units(view, number, *CONTENT_CAUSES)):
        raise CommandRefused(_advise_reporting_units(reason, single))
    if reason:
        raise CommandRefused(Text(reason, ". If it has already left, ", _run(f"{single} --yes", "report that")))
    return True


def _advise_reporting_label(number: int, command: ShipParcel) -> str:
    return "If the parcel has left with this label, " + _run(f"{_single_command(number, command)} --yes", "report that")


def _advise_reporting_units(reason: str, single: str) -> str:
    advice = Wording(f". To do so, run: {single} --yes --line LINE:QUANTITY", " on the parcel's page")
    return Text(reason, ". If it has already left, report each line that was in the box", advice)


def _run(command: str, action: str) -> str:
    """Advise a CLI command. The dashboard names the action instead, and links to the parcel's page."""
    return Text(Wording(f"run: {command}", f"{action} on the parcel's page"))


def _single_command(number: int | str, command: ShipParcel, *, tracking: str = "") -> str:
    arguments = [command.order_id, "--parcel", str(number)]
    if command.tracking:
        arguments += ["--tracking", tracking or command.tracking]
    if command.carrier:
        arguments += ["--carrier", command.carrier]
    return f"orderwright parcels shipped {shlex.join(arguments)}"


def _only_parcel(view: OrderView, command: ShipParcel) -> int:
    """Return the number of the order's only parcel. A shipped one counts too, because the row could repeat its report."""
    parcels = {n: parcel for n, parcel in view.fulfillments.items() if parcel.warehouse()}
    if not parcels:
        raise CommandRefused("the order has no parcel to ship")
    if len(parcels) == 1:
        return next(iter(parcels))
    # Staff may have packed a parcel before it was cancelled, so the report could also mean that one.
    candidates = [
        n for n, parcel in parcels.items() if not parcel.stood_down or parcel.has_left() or may_have_box(view, n)
    ]
    if not candidates:
        raise CommandRefused("all parcels of the order were cancelled")
    if len(candidates) == 1:
        _require_no_cancelled_export(view, candidates[0], command)
        return candidates[0]
    states = []
    for number in candidates:
        state = "was cancelled but may have been packed" if parcels[number].stood_down else "is waiting to ship"
        states.append(f"parcel {number} {'has shipped' if parcels[number].has_left() else state}")
    single = _single_command("NUMBER", command)
    raise CommandRefused(
        f"it is unclear which parcel you mean, because {' and '.join(states)}. Enter its number in a file's parcel "
        "column, or " + Text(Wording(f"run: {single}", "report it on the order's page")),
        code="parcel_required",
    )


def _require_no_cancelled_export(view: OrderView, number: int, command: ShipParcel) -> None:
    """Raise `CommandRefused` if a row without a parcel likely has the discarded label of a cancelled parcel."""
    parcel = view.fulfillments[number]
    if not command.tracking or parcel.exports or parcel.has_left():
        return
    for other, cancelled in view.fulfillments.items():
        if is_export_discarded(cancelled):
            raise CommandRefused(
                f"only the address of the cancelled parcel {other} was exported. Cancel this label in the carrier's "
                f"portal, and export the address of parcel {number}. " + _advise_reporting_label(number, command)
            )


class _Labels:
    """The parcels of the batch's orders that have ever had each tracking number."""

    def __init__(self, histories: Mapping[str, Sequence[RecordedEvent]], shipments: Sequence[Shipment]) -> None:
        self._rows = {(_comparable(row.tracking or ""), row.order_id, row.parcel) for row in shipments}
        self._owners: dict[str, list[tuple[str, int]]] = defaultdict(list)
        kinds = fulfillments.LabelPurchased | fulfillments.TrackingNamed | fulfillments.TrackingCorrected
        for order_id, history in histories.items():
            for recorded in history:
                event = recorded.event
                if isinstance(event, kinds | fulfillments.SentAnyway) and _comparable(event.tracking):
                    self._owners[_comparable(event.tracking)].append((order_id, fulfillment_number(recorded.stream)))

    def parcel_of(self, shipment: Shipment) -> int | None:
        """Return the row's parcel if it has had the row's number.

        Raises `CommandRefused` if the number belongs to another parcel, unless the batch also reports it for that one.
        """
        tracking = _comparable(shipment.tracking or "")
        owners = self._owners.get(tracking, [])
        for order_id, number in reversed(owners):
            if order_id == shipment.order_id and shipment.parcel in {None, number}:
                return number
        for order_id, number in owners:
            if self._rows.isdisjoint({(tracking, order_id, number), (tracking, order_id, None)}):
                raise CommandRefused(f"the tracking number belongs to parcel {number} of order {order_id}")
        return None


def _known_tracking(shipment: Shipment, view: OrderView, number: int) -> str:
    """Return a tracking number that the parcel has had, as Orderwright spells it. Refuse that of a replaced label."""
    parcel = view.fulfillments[number]
    current = parcel.as_shipped().tracking or ""
    if _comparable(current) == _comparable(shipment.tracking or ""):
        return current
    if parcel.has_left():
        return shipment.tracking or ""
    single = _single_command(number, ShipParcel(shipment.order_id, tracking=shipment.tracking or ""))
    reason = "the tracking number is that of a replaced label, so the parcel may have its old contents or address"
    raise CommandRefused(_advise_reporting_units(reason, single))


def _check_new_tracking(tracking: str) -> None:
    if not _comparable(tracking) or not re.search("[0-9]", tracking):
        raise CommandRefused("the row has no tracking number", code="tracking_required")
    if _ROUNDED.fullmatch(tracking):
        raise CommandRefused(
            "the tracking number has only zeros after its 15th digit, so a spreadsheet probably rounded it; format "
            "the column as text and enter the full number again"
        )


def _rows_by_parcel(plans: Sequence[PlannedShipment]) -> list[list[int]]:
    """Return the indexes of the rows of each parcel that has several, without the skipped rows."""
    return _repeats("" if plan.skipped else plan.shipment.name for plan in plans)


def _rows_by_box(plans: Sequence[PlannedShipment]) -> list[list[int]]:
    """Return the indexes of the rows of each tracking number that has several."""
    return _repeats(_comparable(plan.shipment.tracking or "") for plan in plans)


def _repeats(keys: Iterable[str]) -> list[list[int]]:
    groups = defaultdict(list)
    for index, key in enumerate(keys):
        groups[key].append(index)
    return [indexes for key, indexes in groups.items() if key and len(indexes) > 1]


def _mark_extra_rows(plans: list[PlannedShipment], indexes: Sequence[int], views: Mapping[str, OrderView]) -> None:
    """Let one of a parcel's rows ship it: the row with the number that the parcel already has, or else the first.

    After a new address or export, only the rows' references can tell a second box from a replaced label.
    """
    rows = {index: plans[index].shipment for index in indexes}
    first = rows[indexes[0]]
    view = views[first.order_id]
    recorded = view.fulfillments[first.parcel or 0].as_shipped().tracking
    main = next((index for index, row in rows.items() if row.tracking == recorded), indexes[0])
    numbers = {index: _comparable(row.tracking or "") for index, row in rows.items()}
    exports = [parcel.exports for n, parcel in view.fulfillments.items() if n == first.parcel or parcel.stood_down]
    may_have_old_label = bool(view.order.address) or sum(exports) > 1
    is_ambiguous = may_have_old_label and any(row.export_version is None for row in rows.values())
    for index, row in rows.items():
        other = next((rows[n] for n in indexes if numbers[n] != numbers[index]), None)
        if other and is_ambiguous:
            reason = f"the same parcel is also in {other.location or other.name}, and one label may be outdated"
            plans[index] = PlannedShipment(row, f"{reason}; keep only one row, with a current label")
        elif index != main:
            is_extra_box = numbers[index] != numbers[main]
            extra_box = f"{row.tracking} is an additional box; the customer gets only the number {rows[main].tracking}"
            result = CommandResult(status=Status.NO_CHANGE, notice=extra_box if is_extra_box else "the row is repeated")
            plans[index] = PlannedShipment(row, result=result, is_extra_row=True, is_extra_box=is_extra_box)


def _dependent_rows(plans: Sequence[PlannedShipment], groups: Iterable[Sequence[int]]) -> dict[int, PlannedShipment]:
    """Return, by index, a skipped plan for each row that would ship in one parcel or box with a skipped row."""
    dependent = {}
    for indexes in groups:
        skipped = next((plans[index].shipment for index in indexes if plans[index].skipped), None)
        for index in indexes:
            plan = plans[index]
            if skipped and (plan.result.applied or plan.is_extra_row):
                shared = "parcel" if skipped.name == plan.shipment.name else "tracking number"
                reason = f"the same {shared} is also in {skipped.location or skipped.name}, which is skipped"
                dependent[index] = PlannedShipment(plan.shipment, f"{reason}; resolve that row first")
    return dependent


def _is_reported(shipment: Shipment, views: Mapping[str, OrderView]) -> bool:
    parcel = views[shipment.order_id].fulfillments[shipment.parcel or 0]
    return parcel.has_left() and parcel.as_shipped().is_numbered


def _comparable(tracking: str) -> str:
    """Ignore case, separators, and the leading zeros that spreadsheets remove."""
    return re.sub(r"[\W_]", "", tracking).upper().lstrip("0")


def _contents(view: OrderView, number: int) -> str:
    parcel = view.fulfillments[number]
    return _hash(parcel.units, parcel.tracking, view.order.address)


def _hash(*values: object) -> str:
    return sha256(ascii(values).encode()).hexdigest()[:16]
