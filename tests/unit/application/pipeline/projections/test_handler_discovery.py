"""A projection's handler runs in any ordinary Python form, or a warning names it."""

from functools import partialmethod

import pytest

from orderwright import Projection, Table, events, handles
from orderwright.testing import make_event, project
from tests.kit.logs import capture_logs

TOTALS = Table("totals", {"id": "integer", "net": "integer"}, key=["id"])


def refund(batch):
    batch.increment(TOTALS, id=1, net=-500)


def without_wraps(method):
    def wrapper(*arguments):
        method(*arguments)

    return wrapper


class Captures(Projection):
    name = "totals"
    table = TOTALS

    @handles(events.Captured)
    def captured(self, envelope, batch):
        batch.increment(TOTALS, id=1, net=3000)


class Net(Captures):
    @handles(events.Refunded)
    def refunded(self, envelope, batch):
        refund(batch)


class Override(Net):
    def refunded(self, envelope, batch):
        refund(batch)


class Partial(Net):
    refunded = partialmethod(Net.refunded)


class Static(Captures):
    @staticmethod
    @handles(events.Refunded)
    def refunded(_envelope, batch):
        refund(batch)


class OfClass(Captures):
    @classmethod
    @handles(events.Refunded)
    def refunded(cls, _envelope, batch):
        refund(batch)


class Wrapped(Captures):
    @without_wraps
    @handles(events.Refunded)
    @handles(events.RefundedExternally)
    def refunded(self, envelope, batch):
        refund(batch)


class Removed(Net):
    refunded = None


class OtherEvent(Net):
    @handles(events.RefundedExternally)
    def refunded(self, envelope, batch):
        refund(batch)


class Delegating(Override):
    @handles(events.Refunded)
    def on_refund(self, envelope, batch):
        self.refunded(envelope, batch)


class DelegatingOverride(Delegating):
    def on_refund(self, envelope, batch):
        self.refunded(envelope, batch)


class ReusedName(Removed):
    def refunded(self, batch, amount):
        batch.increment(TOTALS, id=1, net=amount)


class Async(Net):
    async def refunded(self, envelope, batch):
        refund(batch)


class OtherSignature(Net):
    def refunded(self):
        return 0


class SameName(Captures):
    @handles(events.Refunded)
    def refunded(self, envelope, batch):
        refund(batch)

    @handles(events.RefundedExternally)
    def refunded(self, envelope, batch):  # noqa: F811 - the mistake under test
        refund(batch)


class Late(Captures):
    pass


Late.refunded = Net.refunded


@pytest.mark.parametrize(
    ("projection", "net", "is_named"),
    [
        *((each, 2500, False) for each in (Net, Override, Partial, Static, OfClass, Wrapped)),
        *((each, 3000, False) for each in (Removed, OtherEvent, ReusedName)),
        *((each, 3000, True) for each in (Async, OtherSignature, SameName, Late)),
        *((each, 2500, True) for each in (Delegating, DelegatingOverride)),
    ],
)
def test_no_handler_is_lost_silently_or_runs_twice(projection, net, is_named):
    with capture_logs() as logs:
        [row] = project(projection, [make_event(events.Captured), make_event(events.Refunded)])["totals"]
    assert (row["net"], f"{projection.__name__}.refunded" in str(logs)) == (net, is_named)
