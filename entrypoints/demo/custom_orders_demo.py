"""`orderwright demo --orders`: process the user's own orders with generated stock and fake external services."""

import json
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import orjson

from orderwright.application.intake.submit_file import SubmitSettings, submit_lines
from orderwright.application.projections.order_stages import FINAL_STAGES
from orderwright.application.shipping.commands import MarkCollected
from orderwright.domain.errors import CommandRefused, OrderwrightError, StoreUnavailable
from orderwright.domain.id_encoding import encode_id
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.entrypoints.demo import scenario
from orderwright.entrypoints.demo.progress import Display, ProgressSnapshot
from orderwright.entrypoints.demo.run import POLL_INTERVAL_S, DemoRun, Options, StopSignal, is_idle
from orderwright.entrypoints.demo.simulated_users import SimulatedUsers

MAX_ORDERS = 2_000


class OrderFileDemo(DemoRun):
    """A demo of the user's orders. Fake services drop responses, but no order is declined, cancelled or refunded."""

    behaviour = json.dumps({k: v for k, v in json.loads(scenario.BEHAVIOUR).items() if not k.endswith("_share")})

    def __init__(
        self, directory: Path, options: Options, display: Display, stop: StopSignal, orders: Sequence[Mapping[str, Any]]
    ) -> None:
        super().__init__(directory, options, display, stop)
        self._orders = list({order["order_id"]: _for_simulator(order) for order in orders}.values())

    def _stock_warehouses(self, users: SimulatedUsers) -> None:
        demand = Counter[tuple[str, str]]()
        for order in self._orders:
            for line in order["lines"]:
                if not line.get("digital"):
                    demand[scenario.ROTTERDAM, encode_id(line["sku"])] += line["quantity"]
        self._display.echo(
            f"created sample stock for your orders: {users.deliver(demand, 1):,} units of {len(demand)} SKUs"
        )

    def _run_shop(self, runtime: Runtime, users: SimulatedUsers) -> None:
        settings = SubmitSettings(rate=self._options.rate, batch=50)
        try:
            report = submit_lines(map(orjson.dumps, self._orders), processes.intake(runtime, "demo"), settings)
            if report.accepted != len(self._orders):
                self._failure = f"only {report.accepted} of {len(self._orders)} orders were accepted"
        except OrderwrightError as error:
            self._failure = f"the orders could not be submitted: {error}"

    def _run_until_finished(self, runtime: Runtime, users: SimulatedUsers, started_at: float) -> None:
        while (seconds := time.monotonic() - started_at) < self._options.timeout_s and self._failure is None:
            self._pause(POLL_INTERVAL_S)
            with suppress(StoreUnavailable):
                stages = runtime.queries.orders.counts()
                ended, count = sum(stages.get(stage, 0) for stage in FINAL_STAGES), len(self._supervisor.pids()) + 1
                self._display.update(
                    ProgressSnapshot(
                        seconds=seconds, orders=len(self._orders), ended=ended, stages=stages, processes=count
                    )
                )
                users.review_holds()
                _collect_pickups(runtime)
                if ended == len(self._orders) and is_idle(runtime):
                    return


def _for_simulator(order: Mapping[str, Any]) -> dict[str, Any]:
    """Replace a real payment token, and remove what would make the order wait: a preorder date or the user's store."""
    kept = {name: value for name, value in order.items() if name not in {"not_before", "pickup_at"}}
    return kept | ({"payment": {"token": "tok_demo"}} if "payment" in order else {})


def _collect_pickups(runtime: Runtime) -> None:
    for entry in runtime.queries.pick_list.waiting():
        if entry.pickup:
            with suppress(CommandRefused):
                runtime.handler().execute(MarkCollected(entry.order_id, parcel=entry.parcel), actor="clerk")
