"""Compare Orderwright's records with the goods and the money of the physical model.

Each function yields violations. The first word of a violation names the invariant.
"""

from collections import Counter
from datetime import date, timedelta
from itertools import product

from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.stock import stock_rows
from orderwright.application.pipeline.engine.promise_reader import PromiseReader
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.domain.order import HoldReason, ShippingPolicy
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.process.core.check_requests import CONTENT_CAUSES, questioned_units
from orderwright.domain.process.custom_steps.progress import blocks
from orderwright.domain.process.returns.eligibility import units_of
from orderwright.domain.process.shipping.goods_checks import awaits_packer, open_checks
from orderwright.domain.process.shipping.printouts import old_printouts
from orderwright.domain.process.stock.promise_dates import PromiseRules
from orderwright.domain.returns import Resolution
from orderwright.domain.values import by_line
from tests.kit.goods import money
from tests.kit.goods.purchase import SKUS, by_sku, ordered
from tests.kit.goods.shop import WAREHOUSES

GOODS_KINDS = {Kind.PARCEL_CHECK, Kind.STOCK_CHECK, Kind.SHIPPED_AFTER_CANCEL}
SIMULATOR_INVARIANTS = ("K10", "K11", "K40")
"""These invariants of the checker read the simulator's ledger. `money.py` also reads that of Stripe."""


def after_action(model):
    """Check what holds whenever the worker is idle. An order is checked again only after it or its boxes change."""
    yield from (f"dead letter: {job}" for job in model.shop.store.runs() if job.state == "dead")
    yield from _incoming_stock(model)
    yield from _promise_dates(model)
    for purchase in model.purchases.values():
        view = model.shop.view(purchase.order_id)
        boxes = [box for box in model.boxes if box.order_id == view.order_id]
        state = view.versions, repr(boxes)
        if purchase.last_checked != state:
            purchase.last_checked = state
            yield from _parcels(model, purchase, view)
            yield from _shipments(model, purchase, view, boxes)
            yield from _charges(model, purchase, view)
            yield from money.of_lost_boxes(model, purchase, boxes)
            if not purchase.paid:
                yield from money.at_rest(model, purchase, view)


def of_requested_edit(view, edit):
    """The amount to collect must be the one that the model has calculated."""
    if (due := view.order.edits[-1].request.due) != edit.due:
        yield f"amount: edit {edit.number} of {view.order_id} asks for {due}, but costs {edit.due}"


def of_waiting_payment(before, after, edit):
    """No payment may pass a fraud hold, or a custom step that waits before the authorization."""
    is_suspected = HoldReason.HIGH_RISK_OF_FRAUD in before.order.holds
    if (is_suspected or blocks(before, "authorize")) and edit.number in after.payment.surcharges:
        yield f"early: edit {edit.number} of {after.order_id} was charged while the order had to wait"


def of_price_change(before, after):
    """A new price must keep the parcels, and raise no question about them.

    The edit repeats a custom step that waits. If the step now finishes, the order may allocate more units, and
    staff must then check the parcels that get them. It may also buy the label for an earlier change of address.
    A printed parcel must be pulled while a repeated step keeps it off the pick list.
    """
    had = _allocated(before)
    has = _allocated(after)
    has_resumed = blocks(before, "allocate") and not blocks(after, "allocate")
    if had - has or (has - had and not has_resumed):
        yield f"edit: {after.order_id} had {dict(had)}, and now has {dict(has)}"
    explained = {number for number, _, _ in has - had}
    explained |= {
        n for n, parcel in before.fulfillments.items() if parcel.packed and parcel.address != before.order.address
    }
    for number in after.fulfillments.keys() & before.fulfillments.keys() - explained:
        if old_printouts(after, number) and not old_printouts(before, number):
            yield f"edit: a new price of {after.order_id} outdated the printouts of parcel {number}"
    explained |= {n for n, parcel in after.fulfillments.items() if parcel.printouts and not parcel.picking}
    items = [
        item for item in _goods_items(after) + _packer_checks(after) if int(item.key.split("-")[1]) not in explained
    ]
    if len(items) > len(_goods_items(before) + _packer_checks(before)):
        yield f"edit: a new price of {after.order_id} led to {items}"


def of_batch_shipment(box, parcel):
    """A batch may ship only a box that has the goods of its parcel."""
    if parcel.stood_down or box.goods != by_sku(parcel.units):
        yield f"batch: {box} shipped in place of {dict(by_sku(parcel.units))}"


def of_checked_shipment(box, view, question):
    """The packer's answer counts only for the goods that the packer saw, and leaves no question about them."""
    yield from of_batch_shipment(box, view.fulfillments[box.number])
    for number in (box.number, *question.replaced):
        if units := questioned_units(view, number, *CONTENT_CAUSES):
            yield f"routine: {units} of parcel {number} of {view.order_id} are in question after the packer's answer"


def unlisted_stock_errors(model):
    """Once all boxes and counts are reported, an item must point to each wrong shelf, before the clerk counts it.

    An item about unpaid goods explains only a stock that is too low, because those goods were deducted. So do
    removed units that the packer has yet to be asked about; `at_the_end` shows that the answer leads to an item.
    """
    listed = {(*shelf, True) for shelf in model.shop.stock_checks()}
    for view in model.shop.views().values():
        for check in _packer_checks(view):
            warehouse = view.fulfillments[check.parcel].created.warehouse
            if check.request.cause == "removal":
                listed.update((warehouse, sku, False) for sku in by_sku(check.request.units))
        for item in _goods_items(view):
            parcel = view.fulfillments[int(item.key.split("-")[1])]
            directions = [False] if item.kind is Kind.SHIPPED_AFTER_CANCEL else [False, True]
            listed.update(product([parcel.created.warehouse], by_sku(parcel.reportable_units()), directions))
    for shelf in product(WAREHOUSES, SKUS):
        error = model.stock_error(shelf)
        if error and (*shelf, error > 0) not in listed:
            yield f"stock: the records of {shelf} are wrong by {error:+}, and no item says so"


def excess_goods(model):
    """Return the units that have left beyond those that were ordered and not cancelled, by (order ID, SKU)."""
    excess = Counter()
    for order_id, purchase in model.purchases.items():
        wanted = purchase.goods(purchase.kept(model.shop.view(order_id)))
        excess.update({(order_id, sku): units for sku, units in (model.sent(order_id) - wanted).items()})
    return excess


def excess_lines(model):
    """Like `excess_goods`, but a unit of a cancelled line does not stand in for the same SKU of another line."""
    excess = Counter()
    for order_id, purchase in model.purchases.items():
        view = model.shop.view(order_id)
        sent = ordered(view, model.sent_units(order_id))
        goods = purchase.goods(sent - purchase.kept(view))
        excess.update({(order_id, sku): units for sku, units in goods.items()})
    return excess


def at_the_end(model):
    """With the needs-attention list empty and everything shipped, the stock, the goods and the money must be exact."""
    for shelf in product(WAREHOUSES, SKUS):
        if error := model.stock_error(shelf):
            yield f"stock: the records of {shelf} are wrong by {error:+}"
    yield from _stock_report(model)
    for purchase in model.purchases.values():
        view = model.shop.view(purchase.order_id)
        yield from (f"advice: {view.order_id} still has the item {item.problem!r}" for item in order_items(view))
        if _billed(view) != purchase.kept(view):
            yield f"unfinished: {view.order_id} wants {purchase.kept(view)}, but got {_billed(view)}"
        yield from _outcomes(model, view)
        if not purchase.paid:
            yield from _goods_paid_for(model, purchase, view)
            yield from money.at_the_end(model, purchase, view)


def of_the_log(shop):
    """Return the findings of the independent checker and of `reconcile`."""
    return [text for text in shop.violations() if not (shop.has_stripe and text.startswith(SIMULATOR_INVARIANTS))]


def _billed(view):
    parcels = [parcel for parcel in view.fulfillments.values() if parcel.handed_over]
    return ordered(view, (units for parcel in parcels for units in parcel.units))


def _goods_items(view):
    return [item for item in order_items(view) if item.kind in GOODS_KINDS]


def _packer_checks(view):
    return [check for number in view.fulfillments for check in open_checks(view, number) if awaits_packer(view, check)]


def _allocated(view):
    """Return the units of the waiting parcels by (parcel, warehouse, SKU)."""
    allocated = Counter()
    for number, parcel in view.fulfillments.items():
        if not (parcel.stood_down or parcel.has_left()):
            for sku, units in by_sku(parcel.units).items():
                allocated[number, parcel.created.warehouse, sku] = units
    return allocated


def _parcels(model, purchase, view):
    """Check the plan, and the records of the boxes that are still in the warehouse."""
    order = view.order
    if order.cancelling or (order.editing and not (order.holds or blocks(view, "authorize"))):
        yield f"stuck: the edit or cancellation of {view.order_id} is still pending"
    unrequested = ordered(view, order.cancelled) - purchase.may_cancel
    if unrequested and purchase.policy is not ShippingPolicy.CANCEL_REMAINDER:
        yield f"cancelled: nobody cancelled {unrequested} of {view.order_id}"
    for number, parcel in view.fulfillments.items():
        name = f"parcel {number} of {view.order_id}"
        if ordered(view, parcel.units).keys() - purchase.lines.keys():
            yield f"partial: {name} has a part of a bundle"
        if not parcel.created.warehouse and by_sku(parcel.units):
            yield f"download: {name} delivers {dict(by_sku(parcel.units))} as a download"
        can_be_stopped = parcel.picking and not parcel.leaving  # a warehouse service can refuse to cancel a pick
        if can_be_stopped and purchase.policy is ShippingPolicy.COMPLETE and order.to_plan():
            yield f"incomplete: {name} is on the pick list"
        if model.scans_boxes and not parcel.has_left():
            box = model.box_of(view.order_id, number)
            goods = box.goods if box else Counter()
            is_wrong = bool(box) and (parcel.stood_down or goods != by_sku(parcel.units))
            is_listed = f"check-{number}-packed" in model.shop.items(view.order_id)
            if by_sku(parcel.packed) != goods or (is_wrong and not is_listed):
                yield f"box: {name} has {dict(goods)}, and is recorded as packed with {parcel.packed}"


def _shipments(model, purchase, view, boxes):
    """Check that nothing ships twice or is wrongly recorded as shipped, unless a person has been asked about it."""
    sent = model.sent(view.order_id)
    parcels = view.fulfillments.values()
    returns = view.returns.by_number.values()
    listed = by_sku(units for parcel in parcels if parcel.picking for units in parcel.units)
    taken_back = by_sku(units for item in returns if item.is_unbilled() for units in units_of(view, item.reserved()))
    wanted = purchase.goods(purchase.kept(view))
    is_all_reported = all(box.reported for box in boxes if box.left)
    if is_all_reported and sent + listed - taken_back - wanted and not _goods_items(view):
        yield f"twice: {view.order_id} wants {dict(wanted)}, but {dict(sent)} left and {dict(listed)} are to be picked"
    shipped = by_sku(units for parcel in parcels if parcel.handed_over for units in parcel.units)
    questioned = by_sku(units for number in view.fulfillments for units in questioned_units(view, number, "addition"))
    if missing := shipped - sent - questioned - purchase.claimed:
        yield f"missing: {dict(missing)} of {view.order_id} are recorded as shipped, but did not leave"


def _charges(model, purchase, view):
    """An edit is charged its price, and an authorization only for goods that have shipped."""
    captures = model.shop.provider.captures(view.order_id)
    for edit in purchase.edits:
        charged = sum(amount for key, amount in captures if f":surcharge-{edit.number}:" in key)
        price = edit.to_capture if purchase.is_approval_known() else min(charged, edit.due)
        if charged != price or (charged and edit.is_cash):
            yield f"amount: edit {edit.number} of {view.order_id} was charged {charged}, but costs {price}"
    if purchase.way == "prepaid":
        return
    billed = _billed(view)
    charged = sum(amount for key, amount in captures if ":surcharge-" not in key)
    if billed.keys() <= purchase.lines.keys() and charged > (0 if purchase.paid else purchase.value(billed)):
        yield f"overcharged: {view.order_id} paid {charged} for {dict(billed)}"


def _goods_paid_for(model, purchase, view):
    """The customer must have paid for exactly the goods that the customer has, including those of replacements."""
    family = [other for other in model.purchases.values() if purchase.order_id in {other.order_id, other.paid}]
    goods = sum((model.with_customer(other) for other in family), Counter())
    for box in model.boxes:
        if box.order_id == purchase.order_id and box.is_lost and not box.resolution:
            goods += box.goods  # `money.of_lost_boxes` has checked that the goodwill covers them
    for returns in (model.shop.view(other.order_id).returns for other in family):
        uncompensated = [settled for settled in returns.settlements() if settled.resolution is Resolution.NONE]
        for settled in uncompensated:
            goods += Counter() if returns.by_number[settled.number].is_unbilled() else by_sku(settled.units)
    billed = _billed(view)
    refunded = money.refunded_units(purchase, view)
    accounted = goods + purchase.goods(refunded) - purchase.damaged
    if not purchase.goods(billed) <= accounted <= purchase.goods(billed) + purchase.found:
        yield f"goods: the customer of {view.order_id} has {dict(goods)}, and is charged for {billed} less {refunded}"


def _outcomes(model, view):
    delivered = {box.tracking for box in model.boxes if box.delivered}
    lost = {box.number for box in model.boxes if box.is_lost and box.order_id == view.order_id}
    for number, parcel in view.fulfillments.items():
        is_tracked = parcel.handed_over and parcel.followed and parcel.created.warehouse
        loss = "lost" if number in lost else None
        if (parcel.undelivered or None) != loss or (is_tracked and parcel.delivered != (parcel.tracking in delivered)):
            yield f"outcome: parcel {number} of {view.order_id} is recorded as {parcel.undelivered or parcel.delivered}"
    row = fold_order(sorted(model.shop.store.read_orders([view.order_id]), key=lambda recorded: recorded.position))
    shipped = by_line(units for parcel in view.fulfillments.values() if parcel.handed_over for units in parcel.units)
    if (row.units_shipped, row.units_cancelled) != (shipped.total(), by_line(view.order.cancelled).total()):
        yield f"summary: {row}"


def _trucks_to(model, shelf):
    expected = [truck for truck in model.trucks if truck.units and not truck.is_written_off]
    return [truck for truck in expected if (truck.warehouse, truck.sku) == shelf]


def _incoming_stock(model):
    for warehouse, sku in product(WAREHOUSES, SKUS):
        recorded = {name: item.outstanding for name, item in model.shop.stock(sku, warehouse).incoming.items()}
        actual = {truck.delivery: truck.units for truck in _trucks_to(model, (warehouse, sku))}
        if recorded != actual:
            yield f"incoming: {warehouse} expects {recorded} of {sku}, but {actual} are on their way"


def _promise_dates(model):
    """The date of a waiting order must follow from the backorder rule and the announced deliveries."""
    deliveries = [truck for truck in model.trucks if truck.day and truck.units]
    waiting = model.backorders.waiting()
    if not (deliveries and waiting):
        return
    reader = PromiseReader(model.shop.store, model.shop.store.stock, PromiseRules(warehouses=WAREHOUSES))
    promises = reader.promises([model.shop.view(order_id) for order_id in waiting])
    for order_id, promise in zip(waiting, promises, strict=True):
        promised = promise.expected_on or date.max
        earliest = model.backorders.earliest_day(order_id, deliveries)
        if promised < earliest or (promised > earliest and model.backorders.has_exact_day(order_id, deliveries)):
            yield f"promise: {order_id} is promised for {promise.expected_on}, but its units arrive on {earliest}"


def _stock_report(model):
    now = model.shop.store.now()
    period = Period(first=now.date() - timedelta(days=9), last=now.date(), zone=now.tzinfo)
    rows = list(stock_rows(model.shop.store, period))
    for row in rows:
        shelf = row.warehouse, row.sku
        in_transit = sum(truck.units for truck in _trucks_to(model, shelf) if truck.origin)
        if (row.closing, row.in_transit) != (model.recorded(shelf), in_transit):
            yield f"report: {row}"
    if sum(row.transferred + row.in_transit for row in rows):
        yield f"report: the transfers of {rows} do not add up"
