"""The needs-attention items for goods that left unplanned, and for parcels with a voided or lost label."""

from collections import defaultdict
from collections.abc import Iterator

from msgspec.structs import replace

from orderwright.domain.bundles import loose_components
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.process.accounts.balance import kept_debts
from orderwright.domain.process.core.attention_item import Action, ActionName, Condition, Item, Kind, dismiss_action
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.attention import collect_actions
from orderwright.domain.process.shipping import boxes, goods_checks, surplus
from orderwright.domain.text import Text
from orderwright.domain.values import Units, common_units, subtract_units


def unbilled_items(view: OrderView) -> Iterator[Item]:
    """Yield the parcels with goods that left unplanned and unpaid."""
    yield from _unrecorded_surplus_items(view)
    yield from _surplus_items(view)


def _unrecorded_surplus_items(view: OrderView) -> Iterator[Item]:
    """Yield the cancelled parcels that shipped and are in transit, if an earlier release did not record their units."""
    for number, parcel in view.fulfillments.items():
        left_with_unrecorded_units = parcel.sent_anyway and not parcel.sent
        if left_with_unrecorded_units and not (parcel.delivered or parcel.undelivered):
            yield Item(
                kind=Kind.SHIPPED_AFTER_CANCEL,
                key=f"unbilled-{number}",
                tag="shipped after cancellation",
                problem=f"Parcel {number} shipped after cancellation and is not paid",
                action="Recall the parcel and record the outcome.",
                actions=(*_outcome_actions(view, number), dismiss_action(view, f"unbilled-{number}")),
            )


def _surplus_items(view: OrderView) -> Iterator[Item]:
    """Yield the goods that left unpaid, until they are charged, in a return, lost, or the item is dismissed."""
    for number, units in surplus.unbilled_surplus(view).items():
        parcel = view.fulfillments[number]
        if parcel.undelivered == "lost":
            continue
        advice = "Take the goods back with a return."
        actions = [Action(ActionName.RETURN_UNBILLED, view.order_id)]
        has_charged_for_absent_units = any(goods_checks.charged_but_lacking(view, other) for other in view.fulfillments)
        if has_charged_for_absent_units:
            advice += " Do not charge for them before you have resolved the units that did not ship."
        elif number in surplus.cancelled_surplus(view):  # the customer had ordered the goods, so they can be charged
            collect = (
                "Record a payment made elsewhere, write the goods off" if view.is_erased else "Charge for the goods"
            )
            advice = f"{collect}, or take them back with a return."
            if kept := kept_debts(view, "outside"):
                advice += Text(" The shop has kept ", view.money(kept), ", so write them off if that pays for them.")
            actions = [action for action in collect_actions(view) if _can_collect_surplus(view, action)] + actions
        key = goods_checks.unbilled_key(view, number)
        dismiss = dismiss_action(view, key)
        may_all_be_added_after_packing = not subtract_units(units, goods_checks.added_units(parcel))
        if may_all_be_added_after_packing:
            advice += " They were added late, so if the parcel lacked them, dismiss this item instead."
            actions.append(replace(dismiss, parcel=number, units=units, when=Condition.PARCEL_LACKED_UNITS))
        cause = "after cancellation" if common_units(units, view.order.cancelled) else "twice"
        yield Item(
            kind=Kind.SHIPPED_AFTER_CANCEL,
            key=key,
            tag=f"shipped {cause}",
            problem=Text(format_units(units), f" shipped {cause} in parcel {number}, unpaid"),
            action=advice + " If you counted the order's unpaid SKUs while they were packed, count them again.",
            actions=(*actions, dismiss, *_surplus_recounts(view)),
        )


def unexpected_box_items(view: OrderView) -> Iterator[Item]:
    for number, parcel in view.fulfillments.items():
        for key, box in boxes.unexpected_boxes(view, number).items():
            report = Action(ActionName.REPORT_SHIPPED, view.order_id, parcel=number, when=Condition.PARCEL_LEFT)
            name = f"{box.box} ({box.tracking})" if box.tracking else box.box
            is_whole = box.kind == "box"
            problem = f"does not match parcel {number}: it has " if is_whole else "has shipped, but it also has "
            actions: tuple[Action, ...] = (dismiss_action(view, key),)
            if is_whole or not parcel.has_left():
                actions = (replace(report, needs_tracking=is_whole and bool(box.tracking), then_dismiss=True), *actions)
            yield Item(
                kind=Kind.PARCEL_CHECK,
                key=key,
                tag=f"unexpected box of parcel {number}",
                problem=Text(f"The warehouse's box {name} {problem}", format_units(box.units)),
                action="Ask the warehouse what left. Report the ordered goods that are not recorded as shipped, and "
                "count the stock of any others. Then dismiss this item, so that the order can request shipments again.",
                actions=actions,
            )


def incomplete_bundle_items(view: OrderView) -> Iterator[Item]:
    """Yield the parts of bundles that were reported only after the rest of their pick had been cancelled."""
    for number, parcel in view.fulfillments.items():
        if not (parcel.boxes and parcel.stood_down and parcel.withdrawn_at) or view.has_unshipped_goods():
            continue
        late = [units for box in parcel.boxes if box.at >= parcel.withdrawn_at for units in box.units]
        shipped = [units for other in view.fulfillments.values() if other.handed_over for units in other.units]
        if loose := common_units(loose_components(view.placed.bundles, shipped), late):
            key = f"bundle-{number}"
            yield Item(
                kind=Kind.PARCEL_CHECK,
                key=key,
                tag=f"incomplete bundle of parcel {number}",
                problem=Text("A part of a bundle left before the cancellation took effect: ", format_units(loose)),
                action="The customer pays for it without getting the rest. Offer a return or a refund, then dismiss this item.",
                actions=(dismiss_action(view, key),),
            )


def voided_label_items(view: OrderView) -> Iterator[Item]:
    for number, parcel in view.fulfillments.items():
        if parcel.voided and parcel.under_way():
            yield Item(
                kind=Kind.VOIDED_LABEL,
                key=f"voided-label-{number}",
                tag=f"parcel {number} label voided",
                problem=f"Parcel {number} is reported as shipped, but its label was voided at the provider",
                action="Find out whether it left with another label, then record whether it arrived.",
                actions=(
                    Action(ActionName.SHOW_ORDER, view.order_id),
                    *_outcome_actions(view, number),
                    dismiss_action(view, f"voided-label-{number}"),
                ),
            )


def label_file_items(view: OrderView) -> Iterator[Item]:
    """Yield the parcels on the pick list whose label staff cannot print."""
    for number, parcel in view.fulfillments.items():
        if parcel.lacks_file and parcel.picking and parcel.may_be_packed():
            key = f"label-file-{number}-{parcel.labels}"
            yield Item(
                kind=Kind.LABEL_FILE,
                key=key,
                tag=f"parcel {number} has no label file",
                problem=f"The label of parcel {number} was bought, but Orderwright did not receive its file",
                action="Print the label at the carrier, or ship the parcel with another label.",
                actions=(Action(ActionName.SHOW_ORDER, view.order_id), dismiss_action(view, key)),
            )


def _outcome_actions(view: OrderView, parcel: int) -> tuple[Action, ...]:
    names = (ActionName.RECORD_RETURNED, ActionName.RECORD_LOST, ActionName.RECORD_DELIVERED)
    return tuple(Action(name, view.order_id, parcel=parcel) for name in names)


def _can_collect_surplus(view: OrderView, action: Action) -> bool:
    is_charge = action.name is ActionName.CHARGE_AGAIN
    return not (surplus.reason_not_to_charge(view) if is_charge else surplus.reason_not_to_settle(view))


def _surplus_recounts(view: OrderView) -> Iterator[Action]:
    """Yield stock counts for the surplus of all parcels, because one charge or return resolves all their items."""
    by_warehouse = defaultdict[str, list[Units]](list)
    for number, units in surplus.unbilled_surplus(view).items():
        parcel = view.fulfillments[number]
        if parcel.created and not parcel.is_untracked():
            by_warehouse[parcel.created.warehouse] += units
    for warehouse, counted in by_warehouse.items():
        yield from goods_checks.recounts(warehouse, counted)
