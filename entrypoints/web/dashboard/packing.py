"""Scan to pack: scan a packing slip and each item, then print the label and ship the parcel.

Each scan posts the form, which holds the units scanned so far. The server stores nothing until the parcel is complete,
and reads the order on every scan, so the packer learns at once of a hold, a cancellation or an edit.
"""

import re
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from werkzeug import Response

from orderwright.application.back_office.shipping import packer_question, packing
from orderwright.application.back_office.shipping.barcodes import matching_skus
from orderwright.application.back_office.shipping.batch_types import Selection
from orderwright.application.back_office.shipping.pick_list import order_texts
from orderwright.application.back_office.stock.products import line_names
from orderwright.application.pipeline.commands.command import OrderCommand
from orderwright.application.pipeline.commands.result import Status
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.payments.cash_on_delivery import payment_on_delivery
from orderwright.domain.process.shipping.corrections import reprint_steps
from orderwright.domain.process.shipping.departures import require_parcel
from orderwright.domain.process.shipping.goods_checks import is_packed
from orderwright.domain.process.shipping.printouts import discard_steps
from orderwright.domain.values import by_line
from orderwright.domain.variations import keeps_product, named_sku
from orderwright.entrypoints.web.dashboard.confirmation import TIMES
from orderwright.entrypoints.web.dashboard.form_parsing import idempotency_key, lines, parse_id, whole_number
from orderwright.entrypoints.web.dashboard.item_wording import product_names
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.shipping import file_response
from orderwright.entrypoints.web.dashboard.views import Page, RequestContext, Route

MAX_CODE_LENGTH = 200
MAX_REFUSED = 20
_WITH_QUANTITY = re.compile(r"([1-9][0-9]{0,6})\*(.+)")


@dataclass(slots=True)
class _Box:
    """The parcel being packed. `revision` and `was_packed` are what the packer last saw."""

    view: OrderView
    number: int
    revision: str = ""
    was_packed: bool = False
    scanned: Counter[int] = field(default_factory=Counter)
    refused: list[str] = field(default_factory=list)
    tracking: str = ""
    carrier: str = ""

    @property
    def order_id(self) -> str:
        return decode_id(self.view.order_id)

    @property
    def name(self) -> str:
        return f"Parcel {self.number} of order {self.order_id}"

    def is_in_progress(self) -> bool:
        stopped = packer_question.reason_not_to_pack(self.view, self.number)
        return bool(self.scanned) and not (stopped or is_packed(self.view, self.number))


def index(context: RequestContext) -> Page:
    """Show the page without a parcel."""
    return _page(context, None, "")


def show_parcel(context: RequestContext, number: int, order_id: str) -> Page:
    """Show the page as if the parcel's slip had been scanned."""
    return _page(context, _open(context, order_id, number), "")


def submit(context: RequestContext) -> Page:
    """Handle one scan or action. A refusal keeps the parcel and its scanned units on the page."""
    form, box = context.request.form, _submitted_box(context)
    action, code = form.get("action", "scan"), form.get("code", "").strip()[:MAX_CODE_LENGTH]
    try:
        if box is None or action == "scan":
            return _page(context, *_scan(context, box, code))
        if action == "ship":
            return _page(context, None, _ship(context, box))
        if action == "print":  # only without JavaScript; the page shows the label
            return _page(context, box, "")
        if action == "unpack":
            _execute(context, box, packing.UnpackParcel(box.order_id, parcel=box.number))
            return _page(context, None, f"{box.name} is recorded as unpacked. Discard its label and slip.")
        return _page(context, None, f"{box.name} was put aside.")
    except CommandRefused as error:
        if box and action == "scan":  # the next scan replaces the message, perhaps before the packer has read it
            box.refused.append(code)
        if box:
            _reload(context, box)
        return _page(context, box, f"{'Not shipped' if action == 'ship' else 'Refused'}: {error.reason}.", status=409)


def label(context: RequestContext, number: int, order_id: str) -> Response:
    """Serve a parcel's label for the frame on the Pack page. No other response of the dashboard may be framed."""
    batch = context.print_batches().labels(Selection(parcels=[f"{order_id}/{number}"]), actor=context.user.actor)
    if batch.skipped:
        raise CommandRefused(batch.skipped[0].reason)
    response = file_response("label", batch.content, batch.media_type)
    policy = response.headers["Content-Security-Policy"].replace("frame-ancestors 'none'", "frame-ancestors 'self'")
    response.headers.update({"Content-Security-Policy": policy, "X-Frame-Options": "SAMEORIGIN"})
    return response


def _open(context: RequestContext, order_id: str, number: int) -> _Box:
    view = context.runtime.queries.pick_list.order(parse_id(order_id))
    require_parcel(view, number)
    return _Box(view, number, packer_question.parcel_revision(view, number))


def _submitted_box(context: RequestContext) -> _Box | None:
    form = context.request.form
    if "order_id" not in form:
        return None
    box = _open(context, form["order_id"], whole_number(context.request, "parcel", maximum=10**6))
    box.revision, box.scanned = form.get("revision", ""), Counter(dict(lines(context.request)))
    box.refused, box.was_packed = form.getlist("refused"), "packed" in form
    box.tracking, box.carrier = form.get("tracking", ""), form.get("carrier", "")
    return box


def _reload(context: RequestContext, box: _Box) -> None:
    box.view = context.runtime.queries.pick_list.order(box.view.order_id)


def _execute(context: RequestContext, box: _Box, command: OrderCommand) -> Status:
    result = context.runtime.handler().execute(command, actor=context.user.actor, key=idempotency_key(context.request))
    _reload(context, box)
    return result.status


def _scan(context: RequestContext, box: _Box | None, code: str) -> tuple[_Box | None, str]:
    slip = context.runtime.queries.pick_list.scan(code)
    if not code or (box and slip == (box.order_id, box.number)):
        return box, ""
    if slip and box and box.is_in_progress():
        raise CommandRefused("this is the slip of another parcel; finish this parcel first, or put it aside")
    if slip:
        parcel = box.view.fulfillments[box.number] if box else None
        stays = box and parcel and parcel.packed and not parcel.has_left()
        return _open(context, *slip), f"{box.name} was put aside, and has not shipped." if box and stays else ""
    if box is None:
        raise CommandRefused(f"{code} is not a packing slip; scan the slip first (an order number does not work)")
    return box, _scan_item(context, box, code)


def _scan_item(context: RequestContext, box: _Box, code: str) -> str:
    """Count an item on the first lines of its SKU that lack units, and record the parcel once it is complete."""
    parcel = box.view.fulfillments[box.number]
    if reason := packer_question.reason_not_to_pack(box.view, box.number):
        raise CommandRefused(reason)
    if _contents_changed(box):
        raise CommandRefused("the parcel's contents have changed; empty the box and scan every item again")
    sku, quantity = _identify(context, box, code)
    scanned = by_line(parcel.units) if box.was_packed and is_packed(box.view, box.number) else box.scanned.copy()
    lines = box.view.placed.lines_by_number()
    wanted = {
        u.line: u.quantity - scanned[u.line] for u in parcel.units if keeps_product(lines[u.line], encode_id(sku))
    }
    if quantity > (lacking := sum(wanted.values())):
        raise CommandRefused(f"too many; the parcel needs {lacking or 'no'} more of {sku}")
    remaining = quantity
    for line, units in wanted.items():
        scanned[line] += min(units, remaining)
        remaining -= min(units, remaining)
    if scanned == by_line(parcel.units):
        status = _execute(context, box, packing.PackParcel(box.order_id, parcel=box.number, lines=dict(scanned)))
    else:
        status = Status.NO_CHANGE if is_packed(box.view, box.number) else Status.APPLIED
    if status is Status.NO_CHANGE:
        raise CommandRefused("someone else has packed this parcel in the meantime; do not ship a second box")
    box.scanned = scanned
    return f"Scanned {quantity} {TIMES} {sku}."


def _identify(context: RequestContext, box: _Box, code: str) -> tuple[str, int]:
    """Return the SKU and quantity of `CODE` or `QUANTITY*CODE`. Raise `CommandRefused` unless the parcel has the SKU."""
    placed, products = box.view.placed, context.runtime.settings.products
    of_line = {n: {decode_id(line.sku), decode_id(named_sku(line))} for n, line in placed.lines_by_number().items()}
    known = set[str]().union(*of_line.values())
    skus, quantity = matching_skus(code, known, products), 1
    if not skus and (match := _WITH_QUANTITY.fullmatch(code)):
        skus, quantity = matching_skus(match[2], known, products), int(match[1])
    if len(skus) > 1:
        raise CommandRefused(f"{code} could be {' or '.join(skus)}; type the SKU, and have the product data corrected")
    sku = skus[0] if skus else code
    contents = {each for units in box.view.fulfillments[box.number].units for each in of_line[units.line]}
    if skus and sku in contents:
        return sku, quantity
    if sku in {decode_id(bundle.line.sku) for bundle in placed.bundles}:
        raise CommandRefused(f"{sku} is a bundle; scan each of its components")
    if not skus:
        _explain_typing_error(box, code, contents)
    raise CommandRefused(f"wrong item; {sku} does not belong in this parcel")


def _explain_typing_error(box: _Box, code: str, contents: set[str]) -> None:
    """Raise `CommandRefused` if a code that matches no product looks mistyped. It never counts as an item."""
    if code == box.order_id:
        raise CommandRefused(f"{code} is the order number; scan an item")
    if re.fullmatch(r"[0-9]+\*", code):
        raise CommandRefused(f"{code} is only a quantity; type it and then scan the item, without Enter in between")
    match = _WITH_QUANTITY.fullmatch(code)
    typed = match[2] if match else code
    if similar := sorted(sku for sku in contents if sku.casefold() == typed.casefold()):
        raise CommandRefused(f"{typed} differs from {' and '.join(similar)} in upper and lower case; check the SKU")


def _contents_changed(box: _Box) -> bool:
    """Return whether the units scanned so far were counted against other contents."""
    seen, current = box.revision, packer_question.parcel_revision(box.view, box.number)
    return bool(box.scanned or box.was_packed) and seen.partition("/")[2] != current.partition("/")[2]


def _ship(context: RequestContext, box: _Box) -> str:
    answered = context.request.form.get("contents", "")
    if box.view.fulfillments[box.number].is_pickup():
        packing.require_unchanged(box.view, box.number, box.revision)
        _execute(context, box, packing.MarkCheckedReady(box.order_id, parcel=box.number, answered=answered))
        return f"{box.name} is ready for pickup."
    if context.runtime.queries.pick_list.scan(box.tracking.strip()):
        raise CommandRefused("the tracking number is the barcode of a packing slip; correct it")
    ship = packing.ShipPackedParcel(
        box.order_id,
        parcel=box.number,
        tracking=box.tracking,
        carrier=box.carrier,
        revision=box.revision,
        answered=answered,
    )
    _execute(context, box, ship)
    return f"{box.name} has shipped."


def _page(context: RequestContext, box: _Box | None, message: str, status: int = 200) -> Page:
    data: dict[str, Any] = {"box": box, "message": message, "is_refusal": status != 200}
    data["lagging_shops"] = context.runtime.queries.lagging_shops()
    if box:
        view, number, parcel = box.view, box.number, box.view.fulfillments[box.number]
        stopped, revision = (
            packer_question.reason_not_to_pack(view, number),
            packer_question.parcel_revision(view, number),
        )
        packed = is_packed(view, number) and not stopped
        scanned = by_line(parcel.units) if packed else Counter() if _contents_changed(box) else box.scanned
        data |= _goods(context, box, scanned) | (_label(context, box) if packed else {})
        data |= {"state": parcel, "stopped": stopped, "packed": packed, "revision": revision}
        data |= {"has_changed": revision != box.revision and bool(box.scanned or box.was_packed)}
        data |= {"can_unpack": packing.can_unpack(view, number), "refused": box.refused[-MAX_REFUSED:]}
        data |= {"payment": payment_on_delivery(view, number), "discard": discard_steps(parcel)}
        data |= {"has_box": packing.has_recorded_box(view, number), "reprint": reprint_steps(view, number)}
        question = packer_question.question_for_packer(view, number)
        if packed and question and not parcel.ready_for_pickup:  # the scans have answered only for this box
            names = product_names(context, question.texts()) | line_names(view)
            data |= {"question": question, "product_names": names}
    return Page("pack.html", data, status)


def _goods(context: RequestContext, box: _Box, scanned: Counter[int]) -> dict[str, Any]:
    """Describe the contents. Personalization and gift messages are personal data, so showing them is logged."""
    placed = box.view.placed
    texts, gift_message = order_texts(box.view, context.runtime.queries.pick_list.keys())
    order_lines = {line.number: line for line in placed.lines}
    bundles = {bundle.line.number: decode_id(bundle.line.sku) for bundle in placed.bundles}
    goods = [
        {
            "line": units.line,
            "sku": decode_id(units.sku),
            "name": (line := order_lines[units.line]).name,
            "bundle": bundles.get(line.bundle),
            "text": texts.get(line.bundle or line.number),
            "quantity": units.quantity,
            "scanned": scanned[units.line],
        }
        for units in box.view.fulfillments[box.number].units
    ]
    if gift_message or any(item["text"] for item in goods):
        context.runtime.web_users().log_data_access(context.user.actor, [f"packing texts of order {box.order_id}"])
    return {"goods": goods, "gift_message": gift_message, "service": placed.service}


def _label(context: RequestContext, box: _Box) -> dict[str, str]:
    """Return the type of the label file, or why the parcel has none."""
    try:
        return {"label_type": context.print_batches().documents.of_parcel(box.view, box.number).media_type}
    except CommandRefused as error:
        return {"no_label": error.reason}


ROUTES = (
    Route("/pack", "pack", Role.WAREHOUSE, index),
    Route("/pack", "pack_scan", Role.WAREHOUSE, submit, "POST", index),
    Route("/pack/<int:number>/<key:order_id>", "pack_parcel", Role.WAREHOUSE, show_parcel),
    Route("/pack-label/<int:number>/<key:order_id>", "pack_label", Role.WAREHOUSE, label),
)
