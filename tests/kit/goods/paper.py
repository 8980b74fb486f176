"""The physical model with a packer who works from paper, and never scans.

The packer prints labels and slips at random times, packs what the slip says, and keeps the first printout of each
parcel until a page says to replace it. After a batch, the carrier takes every box that no page has warned about. In
the dashboard, the packer also selects the parcels that nobody has printed.

In every fourth history, the labels come from a carrier's portal. The packer buys one for each new reference in the
address export, and puts it on the box. The portal's tracking file keeps the rows of replaced and discarded labels.
The packer sometimes splits such a parcel into two boxes, or puts two parcels into one.

The model keeps its own record of each sheet, of the carrier's labels, and of what customers and staff have requested.
It compares a box with that record when the box leaves, and never with Orderwright's record of the printouts.
"""

import csv
import re
from collections import Counter, defaultdict
from dataclasses import dataclass, replace
from random import Random

from msgspec import structs

from orderwright import commands as c
from orderwright.application.back_office.shipping.batch_shipping import BatchShipper, Shipment
from orderwright.application.back_office.shipping.batch_types import Selection
from orderwright.application.back_office.shipping.label_and_slip_batches import PrintBatchBuilder
from orderwright.application.back_office.shipping.label_documents import LabelDocuments
from orderwright.application.back_office.shipping.parcel_references import parse_reference
from orderwright.application.back_office.shipping.pick_list import PickListQuery
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import HoldReason
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.process.shipping.corrections import change_to_check
from orderwright.domain.shipping import LabelDocument
from orderwright.domain.streams import split_fulfillment_id
from orderwright.domain.values import Units
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.gateways.offline_adapters import ManualLabelCarrier
from tests.kit.checker.inventory import tracking_numbers_are_unique
from tests.kit.goods import invariants
from tests.kit.goods.batch_shipping import ship_plan
from tests.kit.goods.warehouse import STEPS, Box, Warehouse

PAPER_ACTIONS = {
    "submit": 8,
    "cancel": 3,
    "change_address": 3,
    "change_price": 1,
    "swap": 2,
    "add_or_remove": 1,
    "hold": 1,
    "release": 2,
    "hold_briefly": 1,
    "finish_step": 4,
    "receive_delivery": 3,
    "lose": 1,
    "refund": 1,
    "print_new": 3,
    "print_all": 2,
    "pack_from_paper": 3,
    "print_and_pack": 8,
    "pull": 1,
    "ship_trolley": 6,
    "ship_without_looking": 1,
    "move_parcel": 2,
}
STREET = re.compile(r"\d+ Test Street")
SHARED_NUMBER = "K15 is used by 2 parcels"
WARNING_KINDS = {Kind.PARCEL_CHECK, Kind.SHIPPED_AFTER_CANCEL}


@dataclass
class Paper:
    """The sheets that the packer holds for one parcel. `units` are those of the slip, or else of the pick list."""

    tracking: str = ""
    label_street: str = ""
    slip_street: str = ""
    units: tuple[Units, ...] = ()
    is_cancelled: bool = False


class PaperWarehouse(Warehouse):
    """A seed also decides whether the packer uses packing slips. Parcels are keyed by (order ID, number)."""

    def __init__(self, seed):
        super().__init__(seed)
        self.scans_boxes = False
        self.has_portal = seed % 4 == 1
        labels = "addresses" if self.has_portal else "labels"
        self.documents = (labels, "slips") if self.random.random() < 0.7 else (labels,)
        self.portal_rows = []
        self.box_random = Random(f"boxes {seed}")
        self.shared_numbers = set()
        self.turns = 0  # the worker gets a turn after each command
        self.first_printed = {}  # the value of `turns` at each parcel's first printout
        self.portal_labels = {}  # the tracking number for each parcel and reference, until the packer cancels the label
        self.log[0] = f"the packer prints {' and '.join(self.documents)}; steps: {', '.join(self.shop.steps)}"
        self.papers = defaultdict(Paper)
        self.newest_labels = {}
        self.new_streets = {}
        self.staff_holds = set()
        carrier = self.shop.world.services.carrier
        self._buy_label = carrier.buy_label
        carrier.buy_label = self._buy_label_with_file
        if self.has_portal:
            carrier.buy_label = _buy_placeholder_label
            carrier.refund_label = ManualLabelCarrier().refund_label
            self.carrier.scan = lambda *_: None  # Orderwright does not track these labels
            self.scan = self.report
        store = self.shop.store
        keys = self.shop.world.key_store
        self.shop.world._outside = DecryptingGateway(self.shop.router, keys, store.label_files)
        models = _ReadModels(self.shop)
        self.pick_list = PickListQuery(store=store, models=models, keys=lambda: keys, products=models)
        files = LabelDocuments(store, store.label_files, keys)
        settings, _ = load({}, environment={})
        self.printer = PrintBatchBuilder(self.pick_list, files, lambda *_: None, settings, store)

    def run(self, steps=STEPS, actions=PAPER_ACTIONS):
        """Play a history. The checker of the event log cannot know which parcels really share a box."""
        violations = super().run(steps, actions)
        if SHARED_NUMBER in violations:
            repeated = {number for number, _ in tracking_numbers_are_unique(self.shop.evidence())}
            if repeated <= self.shared_numbers:
                return [text for text in violations if text != SHARED_NUMBER]
        return violations

    def work(self):
        super().work()
        self.turns += 1

    def receive_delivery(self, most=8):
        """Receive more units than other histories do, so that most orders reach the pick list."""
        return super().receive_delivery(most)

    # --- printing and packing ---

    def print_new(self):
        """Print what is not printed yet. The packer must then have that sheet for every parcel on the pick list."""
        printed = False
        for document in self.random.choice([self.documents, self.documents, self.documents[:1], self.documents[-1:]]):
            printed |= self._print(document, Selection(pick_list=True, unprinted=True))
            for key in self._listed():
                paper = self.papers[key]
                if not (paper.slip_street if document == "slips" else paper.label_street):
                    self.require([f"unprinted: the new {document} leave out {key}, for which the packer has none"])
        return printed

    def print_all(self):
        return self._print(self.random.choice(self.documents), Selection(pick_list=True))

    def pack_from_paper(self):
        """Pack some of the parcels whose sheets are complete, without looking at a screen."""
        keys = [key for key in sorted(self.papers) if not self.box_of(*key)]
        return sum(self._pack(key) for key in keys if self.random.random() < 0.8)

    def print_and_pack(self):
        self.print_new()
        return self.pack_from_paper()

    def pull(self):
        """Take out the parcels that the pick list says not to ship, and confirm that."""
        keys = self._to_pull()
        for key in keys:
            self._unpack(key)
        return bool(keys)

    def hold_briefly(self):
        """With a portal, the packer unpacks the held parcel, and uploads the file with its row after the release."""
        if not (self.has_portal and self._trolley()):
            return super().hold_briefly()
        order_id, _ = self.random.choice(self._trolley())
        if not self.do(c.HoldOrder(order_id, reason=HoldReason.OTHER)):
            return False
        self.pull()
        self.do(c.ReleaseOrder(order_id, reason=HoldReason.OTHER))
        self.ship_trolley()
        return True

    # --- shipping ---

    def ship_trolley(self, *, is_careful=False):
        """Ship the listed boxes as a batch, in the dashboard or the CLI. Orders can change before and after the review.

        The packer holds back a box only if the review or the result names it, or the list of parcels to pull does.
        """
        if not is_careful:
            self._interfere()
        if self.has_portal and not is_careful and self.box_random.random() < 0.5:
            self.effects["ship_combined_boxes"] += self.ship_combined_boxes()
        shipper = BatchShipper(handler=self.shop.handler, actor="staff", asks_packer=is_careful or self._flip())
        selected = self._selection(selects_everything=shipper.asks_packer and not is_careful)
        named = set(self._to_pull())
        confirmed = []
        for shipment, preview in zip(selected, shipper.plan(selected), strict=True):
            is_confirmed = self._review(shipment, preview, is_careful=is_careful)
            if preview.question and not is_confirmed:
                named.add((shipment.order_id, shipment.parcel))
            confirmed.append(replace(shipment, previewed=preview.digest if is_confirmed else ""))
        if not is_careful:
            self._interfere()
        for shipment, plan in zip(selected, shipper.plan(confirmed), strict=True):
            key = shipment.order_id, shipment.parcel
            try:
                result = ship_plan(shipper, plan)
            except CommandRefused as error:
                self.log.append(f"batch skips {key} {shipment.tracking}: {error}")
                if self._is_in_hand(shipment):
                    named.add(key)
                continue
            if not self._is_in_hand(shipment) and result.applied:
                name = "old row" if shipment.tracking else "never packed"
                self.require([f"{name}: {shipment.name} counts as shipped, but the packer has no such box"])
            if result.applied:
                self.box_of(*key).reported = True
        leaving = [self.box_of(*key) for key in self._trolley() if key not in named]
        for box in leaving:
            self.require(self._faults(box))
            self.require(self._is_stopped(box))
            self.leave(box)
        self.is_worker_paused = False
        self.was_disturbed = True
        self.work()
        return bool(leaving)

    def ship_combined_boxes(self):
        """Upload a file in which up to two parcels share a box, and each may have a second one. Upload it again.

        All must ship if each could ship alone and they have one warehouse and address. Otherwise, none may ship.
        """
        singles = [row for row in self.portal_rows if self._is_in_hand(row)][:2]
        if not singles:
            return False
        shared = f"SHARED{len(self.log)}"
        rows = [replace(row, tracking=shared) for row in singles]
        rows += [row for row in singles if self.box_random.random() < 0.5]
        self.box_random.shuffle(rows)
        self.log.append(f"upload {[(row.name, row.tracking) for row in rows]}")
        boxes = [self.box_of(row.order_id, row.parcel) for row in singles]
        routes = {(box.warehouse, self.new_streets.get(box.order_id)) for box in boxes}
        shipper = BatchShipper(handler=self.shop.handler, actor="staff")
        must_ship = len(routes) == 1 and all(plan.result.applied for plan in shipper.plan(singles))
        shipped = sum(ship_plan(shipper, plan).applied for plan in shipper.plan(rows) if not plan.skipped)
        assert shipped == (len(boxes) if must_ship else 0), f"boxes: {shipped} of {len(boxes)} parcels shipped"
        if not must_ship:
            return False
        self.was_disturbed = True
        for box, single in zip(boxes, singles, strict=True):
            self.require([*self._faults(box), *self._is_stopped(box)])
            box.tracking = next(row.tracking for row in rows if row.name == single.name)
            assert self.parcel(box).tracking == box.tracking, f"boxes: {box} did not ship with its first number"
            box.reported = True
            self.leave(box)
        if [box.tracking for box in boxes] == [shared, shared]:
            self.shared_numbers.add(shared)
        assert not any(plan.skipped or plan.result.applied for plan in shipper.plan(rows)), "boxes: the repeat differs"
        return True

    def ship_without_looking(self):
        """Give a box to the carrier, and report that afterwards. An item must then name a box that was wrong."""
        if not (box := self._box(lambda box: not box.left)):
            return False
        faults = [fault for fault in self._faults(box) if fault.startswith(("address", "cancelled"))]
        self.leave(box)
        self.report(box)
        items = order_items(self.shop.view(box.order_id))
        if not any(item.kind in WARNING_KINDS for item in items):
            self.require(f"{fault}, and no item says so" for fault in faults)
        return True

    def ship(self):
        """Finish the orders at the end of a history. The packer starts again with new sheets."""
        for key in self._listed()[:1]:
            self._discard(key)
            self._print_parcel(key)
            if self._pack(key):
                return self.ship_trolley(is_careful=True)
            return self.pack(*key)  # reports the units that the shelves lack
        return False

    # --- the model's own record ---

    def _faults(self, box):
        """Yield what is wrong with a box that leaves now."""
        key = box.order_id, box.number
        paper = self.papers[key]
        street = self.new_streets.get(box.order_id)
        purchase = self.purchases[box.order_id]
        if paper.is_cancelled:
            yield f"cancelled: {box} left, although it was moved or its order was cancelled"
        elif box.goods - purchase.goods(purchase.kept(self.shop.view(box.order_id))):
            yield f"cancelled: {box} left with units that the customer no longer wants"
        if street and paper.label_street != street:
            yield f"address: {box} left for {paper.label_street} instead of {street}"
        if street and paper.slip_street not in {"", street}:
            yield f"slip: {box} left with a slip for {paper.slip_street} instead of {street}"
        if paper.tracking != self.newest_labels[key]:
            yield f"label: {box} left with a label that the carrier has replaced"
        yield from invariants.of_batch_shipment(box, self.parcel(box))

    def _check_first_slip(self, key, document):
        """A parcel needs no correction if it has a slip, and the worker has not had a turn since its first printout."""
        is_unchanged = self.first_printed.setdefault(key, self.turns) == self.turns
        if document == "slips" and is_unchanged and (change := change_to_check(self.shop.view(key[0]), key[1])):
            self.require([f"false correction: {key} has only current sheets, but the packer must {change}"])

    def _is_stopped(self, box):
        if any(order_id == box.order_id for order_id, _ in self.staff_holds):
            yield f"hold: {box} left, although staff had put its order on hold"

    def _execute(self, command, **options):
        """Run a command, and note what it means for the sheets."""
        result = super()._execute(command, **options)
        if not (result and result.applied):
            return result
        match command:
            case c.ChangeAddress():
                self.new_streets[command.order_id] = command.address.street
            case c.CancelOrder(lines=None):
                for (order_id, _), paper in self.papers.items():
                    paper.is_cancelled |= order_id == command.order_id
            case c.MoveParcel() if (command.order_id, command.parcel) in self.papers:
                self.papers[command.order_id, command.parcel].is_cancelled = True
            case c.HoldOrder():
                self.staff_holds.add((command.order_id, command.reason))
            case c.ReleaseOrder():
                self.staff_holds.discard((command.order_id, command.reason))
        return result

    def _buy_label_with_file(self, request):
        label = self._buy_label(request)
        self.newest_labels[split_fulfillment_id(request.fulfillment_id)] = label.tracking
        content = f"{label.tracking}|{request.person.ship_to.street}".encode()
        return structs.replace(label, document=LabelDocument(media_type="application/zpl", content=content))

    def _renumber(self, order_id, number, event):
        super()._renumber(order_id, number, event)
        if paper := self.papers.get((order_id, number)):
            paper.units = event.apply_to(paper.units)

    # --- the packer's hands ---

    def _print(self, document, selection):
        """Print one file, and read its sheets. The packer throws away a second sheet for the same parcel."""
        batch = getattr(self.printer, document)(selection, actor="staff")
        self.log.append(f"print {document}: {', '.join(batch.parcels)}")
        text = batch.content.decode()
        sheets = text.split("<article>")[1:] if document == "slips" else text.splitlines()
        if document == "addresses":
            sheets = csv.DictReader(sheets)
        for name, sheet in zip(batch.parcels, sheets, strict=True):
            order_id, _, number = name.rpartition("/")
            paper = self.papers[order_id, int(number)]
            self._check_first_slip((order_id, int(number)), document)
            if document == self.documents[-1] and not paper.units:
                paper.units = self.shop.view(order_id).fulfillments[int(number)].units
            if document == "slips":
                paper.slip_street = paper.slip_street or STREET.search(sheet)[0]
            elif document == "addresses":
                self._buy_in_portal((order_id, int(number)), sheet)
            elif not paper.tracking:
                paper.tracking, paper.label_street = sheet.split("|")
        return bool(batch.parcels)

    def _buy_in_portal(self, key, row):
        """Buy a label for a new reference, or else print the existing one again. It replaces any other on the box."""
        labels = self.portal_labels.setdefault(key, {})
        reference = row["reference"]
        if reference not in labels:
            tracking = f"PORTAL{len(self.portal_rows) + 1}"
            labels[reference] = tracking, row["street"]
            version = parse_reference(reference).export_version
            self.portal_rows.append(Shipment(order_id=key[0], parcel=key[1], tracking=tracking, export_version=version))
            self.newest_labels[key] = tracking
            self.log.append(f"buy {tracking} for {reference}")
        paper = self.papers[key]
        paper.tracking, paper.label_street = labels[reference]

    def _print_parcel(self, key):
        for document in self.documents:
            self._print(document, Selection(parcels=[f"{key[0]}/{key[1]}"]))

    def _pack(self, key):
        paper = self.papers[key]
        warehouse = self.shop.view(key[0]).fulfillments[key[1]].created.warehouse
        box = Box(*key, warehouse, paper.units, paper.tracking)
        in_stock = Counter({sku: self.shelves[warehouse, sku] for sku in box.goods})
        if not (paper.tracking and paper.units) or box.goods - in_stock:
            return False
        self._put(warehouse, box.goods, sign=-1)
        self.boxes.append(box)
        self.log.append(f"pack {box} for {paper.label_street}")
        return True

    def _review(self, shipment, preview, *, is_careful):
        """Read a parcel's part of the review, and return whether the packer truthfully confirms it."""
        key = shipment.order_id, shipment.parcel
        self.log.append(f"review {key} {shipment.tracking}: {preview.skipped or preview.question or 'ships'}")
        if preview.question:
            is_corrected = (is_careful or self._flip()) and self._correct(key, preview.question)
            return is_corrected and self._is_in_hand(shipment)
        return not preview.is_unprinted or self._is_in_hand(shipment)

    def _correct(self, key, question):
        """Do what the packer's question asks. Return whether the packer can then confirm it."""
        for number in question.replaced:
            self._discard((key[0], number))
        is_box_correct = not (change_to_check(self.shop.view(key[0]), key[1]) or question.has_old_paper)
        if is_box_correct and key in self._trolley():
            return True
        self._discard(key)
        self._print_parcel(key)
        return self._pack(key)

    def _unpack(self, key):
        """Discard a parcel, cancel its labels in the portal, and record that."""
        self._discard(key)
        self.portal_labels.pop(key, None)
        self.do(c.UnpackParcel(key[0], parcel=key[1]), may_fail=False)

    def _discard(self, key):
        """Throw away a parcel's sheets, and put its units back."""
        if key in self._trolley():
            self.empty(self.box_of(*key))
        self.papers.pop(key, None)

    def _interfere(self):
        """Let a customer or support act, possibly while the worker is busy."""
        self.is_worker_paused = self.is_worker_paused or self._flip()
        self.random.choice([self.cancel, self.change_address, self.hold, *[lambda: None] * 5])()

    def _interferences(self):
        return [[self.ship_without_looking], [self.cancel], [self.change_address], [self.print_and_pack]]

    def _empty_the_docks(self):
        self.pull()
        self.ship_trolley(is_careful=True)
        for key in self._trolley():
            if self.has_portal:  # the portal's file keeps the row, so Orderwright must learn that the box is gone
                self._unpack(key)
            else:
                self._discard(key)
        super()._empty_the_docks()

    def _selection(self, *, selects_everything):
        """Return the rows of the portal's file, or the selected parcels. Omit those whose labels wait to be packed."""
        trolley = self._trolley()
        waiting = {paper.tracking for key, paper in self.papers.items() if key not in trolley}
        if self.has_portal:
            return [row for row in self.portal_rows if row.tracking not in waiting]
        return [
            Shipment(order_id=key[0], parcel=key[1])
            for key in self._listed()
            if key in trolley or (selects_everything and not self.papers[key].tracking)
        ]

    def _is_in_hand(self, shipment):
        """Return whether the packer has a box for the parcel, with the row's label if there is one."""
        key = shipment.order_id, shipment.parcel
        return key in self._trolley() and shipment.tracking in {None, self.papers[key].tracking}

    def _listed(self):
        return [(entry.order_id, entry.parcel) for entry in self.pick_list.waiting(limit=1000)]

    def _to_pull(self):
        return [(parcel.order_id, parcel.parcel) for parcel in self.pick_list.to_pull()]

    def _trolley(self):
        return [(box.order_id, box.number) for box in self.boxes if not box.left]

    def _flip(self):
        return self.random.random() < 0.5


def _buy_placeholder_label(request):
    """The checker of the event log expects a carrier's name on each label."""
    return structs.replace(ManualLabelCarrier().buy_label(request), carrier="portal")


class _ReadModels:
    """The read models and the product names that the pick list needs, computed from the shop's current orders."""

    def __init__(self, shop):
        self._shop = shop

    def picking(self, *, limit, after=(0, 0), **_filters):
        rows = [
            (view.order_id, number, position)
            for position, view in enumerate(self._shop.views().values(), 1)
            for number, parcel in view.fulfillments.items()
            if parcel.picking and (position, number) > after
        ]
        return rows[:limit]

    @property
    def attention(self):
        return self

    def order_items(self):
        return self

    def page(self, request):
        """Return the view of each needs-attention item's order, because the caller reads only `order_id`."""
        views = self._shop.views().values()
        return [view for view in views for item in order_items(view) if item.kind is request.kind]

    def named(self, views):
        return list(views)
