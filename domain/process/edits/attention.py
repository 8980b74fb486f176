"""The needs-attention items for edits that were not applied, or that may treat physical goods as a download."""

from collections.abc import Iterator

from msgspec.structs import replace

from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.outside import PROVIDER_CHANGED
from orderwright.domain.outside_text import code_in_words
from orderwright.domain.process.core.attention_item import Action, ActionName, Item, Kind
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.text import Text, product
from orderwright.domain.values import by_line


def refused_edit_items(view: OrderView) -> Iterator[Item]:
    """Yield the refused edits, with advice on any money that the customer has paid or authorized for them."""
    for edit in view.order.edits:
        if edit.refusal is None:
            continue
        request = edit.request
        key = f"edit-{request.number}"
        surcharge = view.payment.surcharges.get(request.number)
        advice = "Tell the customer, or edit the order again."
        due = Text(surcharge.amount if surcharge else view.money(request.due))
        refusal = replace(edit.refusal, code=code_in_words(edit.refusal.code))
        to_pay_back = None
        if surcharge and surcharge.status == "captured":
            is_lost_by_restore = edit.refusal.reason == "lost"
            fate = "counts toward the order" if is_lost_by_restore else "is refunded automatically"
            advice += Text(" Unless it was already refunded, the ", due, f" paid for the edit {fate}.")
        elif surcharge and surcharge.void_failed:
            advice += Text(" Its authorization of ", due, " was not voided, so check it at the payment provider.")
        elif surcharge and surcharge.code == PROVIDER_CHANGED:
            advice += Text(" If the customer has paid ", due, " for the edit at the former provider, pay it back.")
        elif request.paid_by and not request.paid_later:  # the shop collected the money outside the gateway
            advice += Text(" Pay back the ", due, " that you have collected for the edit.")
            to_pay_back = view.money(request.due)
        elif request.token and not (surcharge or edit.refusal.code):
            # No worker sent the token to the gateway, but it may name a checkout that the customer has already paid.
            advice += Text(
                " If the customer has paid ", due, " for the edit and the order does not show it, pay it back."
            )
        yield Item(
            kind=Kind.EDIT,
            key=key,
            tag="edit not applied",
            problem=f"Edit {request.number} was not applied: {refusal.explanation()}",
            action=Text(advice, " Then dismiss this item."),
            actions=(Action(ActionName.DISMISS, view.order_id, item=key, amount=to_pay_back),),
        )


def assumed_download_items(view: OrderView) -> Iterator[Item]:
    """Ask about each SKU that is digital only because it replaced a download. Neither the shop nor staff said so."""
    lines = view.placed.lines
    cancelled = by_line(view.order.cancelled)
    submitted_downloads = {line.sku for line in lines if line.digital and not line.edit}
    current_downloads = {line.sku for line in lines if line.digital and line.quantity > cancelled[line.number]}
    for sku in sorted(current_downloads - submitted_downloads):
        key = f"download-{sku}"
        is_undelivered = any(units.sku == sku for units in open_units(view.order, view.handed_over()))
        can_edit = is_undelivered and not all(line.digital for line in lines)  # an order of downloads cannot ship
        remedy = "remove its line and add the SKU" if can_edit else "send it with a separate order"
        yield Item(
            kind=Kind.UNKNOWN_SKU,
            key=key,
            tag="assumed download",
            problem=Text(
                product(decode_id(sku)), " replaced a download, so it also counts as a download and nothing ships"
            ),
            action=f"If it must ship, {remedy}. Then dismiss this item.",
            actions=(Action(ActionName.DISMISS, view.order_id, item=key),),
        )
