"""Real processes ship through a warehouse that splits, rejects and holds picks, and whose webhooks are unreliable.

A worker is killed, cancellations race with boxes, and the database is restored from a dump. The expected values come
from the simulator's ledger.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from orderwright import Client, CommandRefused
from orderwright.commands import CancelOrder, ReleaseOrder, ShipParcel
from orderwright.models import Order
from tests.kit.postgres.backups import GUIDE, execute, run_script
from tests.kit.program import Program
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that
from tests.system.e2e.callback_warehouse import TOKEN, CallbackWarehouse, callback_warehouse
from tests.system.e2e.order_commands import place, receive

STOCK = 1000
PRICES = {"TEA": 400, "CUP": 1100}  # no two different boxes cost the same
ORDERED = Counter(TEA=2, CUP=1)
LINES = [{"sku": sku, "quantity": quantity, "amount": quantity * PRICES[sku]} for sku, quantity in ORDERED.items()]
BUSY = {"split_share": 0.7, "corrected_share": 0.4, "late_rejection_share": 0.2, "on_hold_share": 0.2}
SETTINGS = {"ORDERWRIGHT_LEASE_S": "3", "ORDERWRIGHT_BACKOFF_S": "0.1", "ORDERWRIGHT_BACKOFF_CAP_S": "1", **TOKEN}
OPEN = {"planned", "labelled", "picking"}
UNFINISHED = "SELECT order_id FROM step_runs WHERE step <> 'deliver'"
DEAD = "SELECT order_id, step, last_error FROM step_runs WHERE state = 'dead'"


def price(units: Counter[str]) -> int:
    return sum(PRICES[sku] * quantity for sku, quantity in units.items())


def ids(numbers: range) -> list[str]:
    return [f"A-{number}" for number in numbers]


@dataclass
class Shop:
    """An installation, and staff who cancel the orders in `unwanted` and release all others."""

    program: Program
    warehouse: CallbackWarehouse
    port: int
    within_s: float
    unwanted: set[str] = field(default_factory=set)

    @property
    def dsn(self) -> str:
        return self.program.environment["DATABASE_URL"]

    def call(self, *arguments: str) -> None:
        result = self.program.call(*arguments)
        assert result.code == 0, result.out + result.err

    def submit(self, numbers: range) -> None:
        place(self.program, self.program.folder, *numbers, lines=LINES, total=price(ORDERED))

    @contextmanager
    def running(self) -> Iterator[Client]:
        """Run everything but the workers, and kill it at the end."""
        with (
            self.program.running("projector"),
            self.program.running("web", "--serve", "webhooks", "--port", str(self.port)),
            Client.connect(self.dsn) as client,
        ):
            yield client

    def wait(self, condition: Callable[[], object]) -> None:
        def describe() -> str:
            jobs = execute(self.dsn, "SELECT order_id, step, state, last_error FROM step_runs WHERE step <> 'deliver'")
            return f"{jobs} {self.program.call('attention', 'list', '--json').out}"

        await_that(condition, describe, within_s=self.within_s, interval_s=0.1)

    def await_picks(self, numbers: range) -> None:
        self.wait(lambda: set(ids(numbers)) <= self.warehouse.picks().keys())

    def cancel(self, client: Client, order_ids: list[str]) -> None:
        self.unwanted.update(order_ids)
        for order_id in order_ids:
            with suppress(CommandRefused):  # the last box has left
                client.execute(CancelOrder(order_id))

    def resolve_hold(self, client: Client, order: Order) -> None:
        """Release a hold. After the restore, first report a shipment whose contents the warehouse does not list."""
        hold = order.hold_details[0]
        unshipped = [parcel.number for parcel in order.parcels if parcel.status in OPEN]
        if hold.reason == "RECOVERY" and unshipped:
            recorded = {parcel.tracking for parcel in order.parcels if parcel.shipped_at}
            for box in self.warehouse.boxes():
                if box.order_id == order.order_id and not box.is_listed and box.tracking not in recorded:
                    client.execute(ShipParcel(order.order_id, parcel=unshipped[0], tracking=box.tracking))
        client.execute(ReleaseOrder(order.order_id, name=hold.name))

    def finish(self, client: Client, numbers: range) -> list[Order]:
        """Work through the holds until the orders wait only for their delivery."""
        waiting = set(ids(numbers))

        def work() -> bool:
            assert execute(self.dsn, DEAD) == []
            busy = {order_id for (order_id,) in execute(self.dsn, UNFINISHED)}
            for order in map(client.get_order, sorted(waiting)):
                is_open = any(parcel.status in OPEN for parcel in order.parcels)
                if not (is_open or order.holds or order.order_id in busy):
                    waiting.remove(order.order_id)
                elif order.order_id in self.unwanted:
                    self.cancel(client, [order.order_id])
                elif order.hold_details:
                    with suppress(CommandRefused):  # a worker has changed the order meanwhile
                        self.resolve_hold(client, order)
            return not waiting

        self.wait(work)
        return [client.get_order(order_id) for order_id in ids(numbers)]

    def verify(self, orders: list[Order]) -> None:
        boxes, ledger = self.warehouse.boxes(), self.warehouse.ledger()
        assert (self.warehouse.open_picks(), ledger["refunds"]) == ([], [])
        for order in orders:
            own = [box for box in boxes if box.order_id == order.order_id]
            shipped = sum((box.units for box in own), Counter[str]())
            assert shipped <= ORDERED if order.order_id in self.unwanted else shipped == ORDERED, order.order_id
            captures = [row["amount"] for row in ledger["captures"] if row["order_id"] == order.order_id]
            assert sorted(captures) == sorted(price(box.units) for box in own), order.order_id
            recorded = [parcel.tracking for parcel in order.parcels if parcel.shipped_at]
            assert Counter(recorded) == Counter(box.tracking for box in own), order.order_id
        rows = [f"MAIN,{sku},{STOCK - sum(box.units[sku] for box in boxes)}\n" for sku in PRICES]
        (self.program.folder / "count.csv").write_text("warehouse,sku,on_hand\n" + "".join(rows), encoding="utf-8")
        self.call("reconcile", "--count", "count.csv")


@pytest.mark.parametrize("count", [15, pytest.param(300, marks=[pytest.mark.night, pytest.mark.timeout(900)])])
def test_every_unit_ships_once_and_is_charged_once(
    count: int, database: str, empty_database: str, tmp_path: Path
) -> None:
    fifth, port = count // 5, reserve_port()
    racing, early = range(fifth), range(fifth, 3 * fifth)
    backed_up, lost = range(3 * fifth, 4 * fifth), range(4 * fifth, count)
    with callback_warehouse(tmp_path / "warehouse", port) as warehouse:
        urls = dict.fromkeys(("ORDERWRIGHT_GATEWAY_URL", "ORDERWRIGHT_WAREHOUSE_SERVICE"), warehouse.url)
        program = Program(tmp_path, {"DATABASE_URL": database, **SETTINGS, **urls})
        shop = Shop(program, warehouse, port, within_s=45 + count / 2)
        for sku in PRICES:
            receive(program, sku, STOCK)

        with shop.running() as client, ExitStack() as workers:
            with program.running("worker"):  # the end of the block kills it
                warehouse.behave(pick_ms=3_600_000)
                shop.submit(racing)
                shop.await_picks(racing)
                warehouse.behave(pick_ms=1000, pick_jitter_ms=1500, **BUSY)
                shop.submit(early)
                shop.wait(warehouse.boxes)
            # No worker polls, so only the responses to these cancellations can report the boxes.
            for order_id in ids(racing):
                warehouse.ship_unit(warehouse.picks()[order_id], "CUP")
            shop.cancel(client, ids(racing) + ids(early)[::4])
            for _ in range(2):
                workers.enter_context(program.running("worker"))
            shop.verify(shop.finish(client, range(early.stop)))

            # The dump has open picks with one box. The next boxes, and the last fifth of the orders, are not in it.
            warehouse.behave(pick_ms=3_600_000, split_share=0.0, late_rejection_share=0.0, on_hold_share=0.0)
            shop.submit(backed_up)
            shop.await_picks(backed_up)
            picks = [warehouse.picks()[order_id] for order_id in ids(backed_up)]
            for reference in picks[::2]:
                warehouse.ship_unit(reference, "TEA")
            shop.wait(lambda: all(client.get_order(order_id).captured for order_id in ids(backed_up)[::2]))
            run_script(GUIDE.shell_blocks_under("Dump")[0], tmp_path, DATABASE_URL=database)
            for reference in picks:
                warehouse.ship_unit(reference, "CUP")
            shop.cancel(client, ids(backed_up)[::3])
            warehouse.behave(pick_ms=1000, pick_jitter_ms=1500, **BUSY)
            shop.submit(lost)
            shop.wait(lambda: {row["order_id"] for row in warehouse.ledger()["captures"]} & set(ids(lost)))

        for order_id, reference in zip(ids(backed_up), picks, strict=True):
            if order_id not in shop.unwanted:  # the warehouse finishes these while Orderwright is down
                left = sum(box.units["TEA"] for box in warehouse.boxes() if box.order_id == order_id)
                for _ in range(ORDERED["TEA"] - left):
                    warehouse.ship_unit(reference, "TEA")
        run_script(GUIDE.shell_blocks_under("Restore a dump")[0], tmp_path, DATABASE_URL=empty_database)
        program.environment["DATABASE_URL"] = empty_database
        shop.call("recover", "--yes")
        for order_id in sorted(shop.unwanted.intersection(ids(backed_up))):
            shop.call("orders", "cancel", order_id, "--yes")
        shop.call("resume")
        with shop.running() as client, program.running("worker"), program.running("worker"):
            shop.submit(lost)
            shop.verify(shop.finish(client, range(count)))

        plans = warehouse.ledger()["pick_plans"]
        assert {plan["stop"] for plan in plans} == {None, "rejected", "on_hold"}
        assert any(plan["first_box_at"] and plan["corrects"] for plan in plans)
        assert warehouse.deliveries.keys() == {0, 1, 2}
