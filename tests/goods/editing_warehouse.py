"""The physical model with order edits and address changes. Staff keep packed parcels as they are unless they unpack."""

from collections import Counter
from contextlib import suppress

from orderwright import commands as c
from orderwright.domain import outside
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.capture_amounts import gross_value
from orderwright.domain.process.order_problems import order_items
from orderwright.domain.values import by_line
from tests.goods.warehouse import SKUS, PhysicalWarehouse


class EditingWarehouse(PhysicalWarehouse):
    def actions(self):
        return [*super().actions(), self.receive, self.pack, self.change_address, *[self.edit] * 5]

    def edit(self):
        """Request an edit. Another command may run before the worker starts, or while it waits for the gateway."""
        order_id = self.random.choice(self.orders[-2:])
        changes = self._changes(len(self.shop.view(order_id).order.placed.lines_by_number()))
        for payment in ({}, self.random.choice([{"payment": "tok_second"}, {"paid_by": "Cash"}])):
            with suppress(CommandRefused):
                command = c.EditOrder(order_id, **changes, **payment)
                self.log.append(f"{command!r}: {self.shop.handler.execute(command, actor='staff').status}")
                break
        call = self.random.choice([outside.AuthorizePayment, outside.CapturePayment, outside.AssessRisk, None, None])
        if call:
            self.shop.world.after_call[call] = self._interfere
        elif self.random.random() < 0.5:
            self._interfere()
        self.shop.work()
        self.shop.world.after_call.clear()

    def change_address(self):
        address = c.Address(name="Test Customer", street=f"{len(self.log)} Test Street", city="Leeds", country="GB")
        self._do(c.ChangeAddress(self.random.choice(self.orders), address=address))

    def violations(self):
        return super().violations() + self.shop.violations()

    def _changes(self, lines):
        choice, line = self.random.choice, self.random.randint(1, lines)
        swap = c.Swap(line=line, sku=choice(SKUS), quantity=choice([None, 1]), amount=choice([None, None, 100, 5000]))
        add = c.NewLine(sku=choice(SKUS), quantity=choice([1, 2]), amount=choice([0, 701]))
        return choice([{"swap": [swap]}, {"add": [add]}, {"remove": {line: 1}}, {"swap": [swap], "add": [add]}])

    def _interfere(self):
        """Let people act while the worker does not run."""
        self.shop.work = lambda: None
        for action in self.random.choice([[self.leave, self.report], [self.cancel], [self.count], [self.pack]]):
            action()
        del self.shop.work

    def _order_violations(self, view, *, is_listed):
        yield from super()._order_violations(view, is_listed=is_listed)
        order_id, placed = view.order_id, view.order.placed
        left = sum((box.lines for box in self.boxes if box.order_id == order_id), Counter())
        shipped = by_line(
            units for parcel in view.fulfillments.values() if parcel.handed_over for units in parcel.units
        )
        if missing := shipped - left - self._questioned_additions(view):
            yield f"missing: {missing} of {order_id} are recorded as shipped, but did not leave"
        kept = sum(
            sign * row["amount"]
            for table, sign in (("captures", 1), ("refunds", -1))
            for row in self.shop.ledger(table)
            if row["order_id"] == order_id
        )
        if kept + placed.settled_elsewhere() < gross_value(placed, left) and not order_items(view):
            yield f"unpaid: {order_id} paid {kept} for {left}"
        if view.order.editing:
            yield f"stuck: the edit of {order_id} is still pending"
