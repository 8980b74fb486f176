"""Run the demo: start the processes, submit the orders and build the summary.

With `--orders`, the demo processes the user's own orders, with generated stock and fake external services.
"""

import json
import os
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import orjson

from orderwright.application.back_office.shipping.commands import MarkCollected
from orderwright.application.pipeline.intake.submit_file import SubmitSettings, submit_lines
from orderwright.application.pipeline.intake.submit_report import SubmitReport
from orderwright.application.pipeline.ports.messaging import INTAKE_QUEUE, Outbound
from orderwright.application.pipeline.projections.order_stages import FINAL_STAGES
from orderwright.application.pipeline.queries.display_formatting import counted
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.domain.errors import CommandRefused, OrderwrightError, StoreUnavailable, Transient, Unavailable
from orderwright.domain.id_encoding import encode_id
from orderwright.entrypoints.bootstrap import Runtime, order_intake
from orderwright.entrypoints.demo import northwind, scenario, summary
from orderwright.entrypoints.demo.progress import Display, ProgressSnapshot
from orderwright.entrypoints.demo.sales_check import check_sales
from orderwright.entrypoints.demo.simulated_users import SimulatedUsers
from orderwright.entrypoints.demo.simulator_client import SimulatorClient
from orderwright.entrypoints.demo.stripe_checkout import Checkout
from orderwright.entrypoints.demo.techniques import TECHNIQUES, Installation, Replay, WorkerCrash, labelled
from orderwright.entrypoints.supervisor import Child, Supervisor, free_port

POLL_INTERVAL_S = 0.25
STALL_TIMEOUT_S = 120.0
MAX_ORDERS = 2_000

WaitForStop = Callable[[float], bool]
"""Wait for a shutdown request for up to this many seconds, and return whether one arrived."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """Demo options. `rate` is in orders per second. The run stops after `timeout_s`, even if orders are open.

    Without `timeout_s`, it gives up only when no order has changed its stage for `STALL_TIMEOUT_S`.
    `orders` are the user's own orders, for `OrderFileDemo`.
    """

    workers: int = 3
    seed: int = 20
    rate: float = 200.0
    timeout_s: float | None = None
    stripe: bool = False
    orders: Sequence[Mapping[str, Any]] = ()


class Interrupted(OrderwrightError):
    """The user interrupted the demo."""


class DemoRun:
    """One run of the demo. Call `execute`, then `close`."""

    behaviour = scenario.BEHAVIOUR
    techniques = TECHNIQUES

    def __init__(self, directory: Path, options: Options, display: Display, wait_for_stop: WaitForStop) -> None:
        self._directory = directory
        self._options = options
        self._display = display
        self._wait_for_stop = wait_for_stop
        self._resources = ExitStack()
        self._checkout = self._resources.enter_context(Checkout()) if options.stripe else None
        self._orders = self._load_orders()
        self._failure: str | None = None
        self._has_backorders = threading.Event()

    def close(self) -> None:
        """Stop all processes, and the database last."""
        self._resources.close()

    def execute(self) -> summary.Summary:
        """Run the demo and return its summary. Raises `Interrupted` if the user stops it."""
        for name in [name for name in os.environ if name.startswith("PG")]:
            del os.environ[name]  # libpq would apply the user's settings for another server
        (self._directory / "orderwright.toml").write_text(scenario.settings_file(str(self._directory.resolve())))
        settings, _ = load(environment={}, file=self._directory / "orderwright.toml")
        runtime = self._resources.enter_context(Runtime(settings))
        self._supervisor = Supervisor(
            _environment(self._directory),
            logs=self._directory / "logs",
            recover_database=runtime.maintenance.restart_embedded_database,
            notify=self._display.echo,
            grace_s=15.0,
        )
        self._resources.callback(self._supervisor.close)
        self._start(runtime)
        started_at = time.monotonic()
        users = SimulatedUsers(runtime)
        self._stock_warehouses(users)
        installation = Installation(
            runtime=runtime,
            simulator=self._simulator,
            supervisor=self._supervisor,
            orders=self._orders,
            echo=self._display.echo,
        )
        self._techniques = [create(installation) for create in self.techniques]
        for technique in self._techniques:
            technique.prepare()
        self._shop_thread = OwnThread(target=self._run_shop, args=(runtime, users), name="shop", daemon=True)
        self._shop_thread.start()
        self._run_until_finished(runtime, users, started_at)
        return self._summarize(runtime, users, time.monotonic() - started_at)

    def _load_orders(self) -> list[dict[str, Any]]:
        return [self._paid(order, scenario.payment(index)) for index, order in enumerate(northwind.submissions())]

    def _paid(self, order: dict[str, Any], payment: str) -> dict[str, Any]:
        if payment == "marketplace":
            return order | {"payment": None, "settled": [{"by": "Marketplace", "amount": order["total"]}]}
        if payment == "gift card":
            order = order | {"settled": [{"by": "Gift card", "amount": order["total"] // 2}]}
        if self._checkout is None:
            return order
        return self._checkout.prepaid(order) if payment == "checkout" else self._checkout.with_saved_card(order)

    def _stock_warehouses(self, users: SimulatedUsers) -> None:
        users.define_bundles()
        delivery = scenario.first_delivery(self._orders)
        units, skus = users.deliver(delivery, 1), {sku for _, sku in delivery}
        self._display.echo(
            f"stocked two warehouses with {units:,} units of {len(skus)} SKUs; "
            f"{', '.join(scenario.BUNDLES)} is sold as a bundle"
        )

    def _start(self, runtime: Runtime) -> None:
        port_file = self._directory / "simulator.port"
        arguments = ["simulator", "--port", str(free_port()), "--port-file", str(port_file)]
        arguments += ["--seed", str(self._options.seed)]
        self._supervisor.start(Child(name="simulator", arguments=[*arguments, "--behaviour", self.behaviour], stage=1))
        self._display.echo("starting PostgreSQL, the simulator and the workers ...")
        runtime.maintenance.require_schema()
        deadline = time.monotonic() + STALL_TIMEOUT_S
        while not port_file.exists():
            self._pause(0.05)
            if time.monotonic() > deadline:
                raise Unavailable(f"the simulator did not start; see {self._directory / 'logs'}")
        url = f"http://127.0.0.1:{port_file.read_text().strip()}"
        self._simulator = SimulatorClient(url)
        self._supervisor.environment |= {"ORDERWRIGHT_GATEWAY_URL": url, "ORDERWRIGHT_WAREHOUSE_SERVICE": url}
        if self._checkout:
            self._supervisor.environment |= self._checkout.settings()
        self._supervisor.start(
            Child(name="run", arguments=["run", "--without=web", f"--workers={self._options.workers}"])
        )

    def _run_shop(self, runtime: Runtime, users: SimulatedUsers) -> None:
        try:
            self._await_workers(runtime)
            self._publish(runtime)
            self._submit_and_change(runtime, users)
            while not self._has_backorders.is_set():
                self._pause(POLL_INTERVAL_S)
            units = users.deliver(scenario.second_delivery(self._orders), 2)
            self._display.echo(labelled("stock", f"some products sold out; received {units:,} more units"))
        except Interrupted:
            return
        except OrderwrightError as error:
            self._failure = f"the simulated shop failed: {error}"

    def _await_workers(self, runtime: Runtime) -> None:
        """Wait until every worker has its lease, so that the one to kill gets a share of the orders."""
        while True:
            with suppress(Transient):
                pids = runtime.coordination.local_pids("worker", session=self._supervisor.pids()["run"])
                if len(pids) >= self._options.workers:
                    return
            self._pause(POLL_INTERVAL_S)

    def _publish(self, runtime: Runtime) -> None:
        """Publish the first orders with kombu, to the queue in the demo's database."""
        pending = self._orders[: scenario.BROKER_ORDERS]
        with runtime.messaging.broker_with_queues().publisher() as publisher:
            while pending:
                with suppress(Transient):  # the intake ignores a repeated order
                    publisher.publish([Outbound(queue=INTAKE_QUEUE, body=orjson.dumps(pending[0]))])
                    del pending[0]
                self._pause(1 / self._options.rate)

    def _submit_and_change(self, runtime: Runtime, users: SimulatedUsers) -> None:
        """Submit the other orders, and cancel or edit a few immediately on behalf of their customers."""
        to_cancel = [order["order_id"] for index, order in enumerate(self._orders) if scenario.customer_cancels(index)]
        cancelled: set[str] = set()

        def cancel_submitted(report: SubmitReport) -> None:
            read = scenario.BROKER_ORDERS + report.read
            due = [order_id for order_id in to_cancel[: read // scenario.CANCEL_EVERY] if order_id not in cancelled]
            cancelled.update(due)
            users.cancel_orders(due)
            users.edit_orders(self._orders[:read])

        self._submit(runtime, self._orders[scenario.BROKER_ORDERS :], on_progress=cancel_submitted)

    def _submit(
        self,
        runtime: Runtime,
        orders: Sequence[Mapping[str, Any]],
        on_progress: Callable[[SubmitReport], None] | None = None,
    ) -> None:
        settings = SubmitSettings(rate=self._options.rate, batch=50)
        intake = order_intake.intake(runtime, "demo")
        report = submit_lines(map(orjson.dumps, orders), intake, settings, on_progress=on_progress)
        if report.accepted != len(orders):
            self._failure = f"only {report.accepted} of {len(orders)} orders were accepted"

    def _run_until_finished(self, runtime: Runtime, users: SimulatedUsers, started_at: float) -> None:
        """Simulate user actions until all orders have finished, refunds are paid and the pipeline is idle."""
        after_sales_done = False
        for snapshot in self._poll(runtime, users, started_at):
            if snapshot.stages.get("backordered"):
                self._has_backorders.set()
            with suppress(Transient):
                self._advance_techniques(runtime)
                users.review_holds()
                if self._shop_thread.is_alive():
                    continue
                users.restock_backorders()
                if snapshot.ended != snapshot.orders or not _is_idle(runtime):
                    continue
                if not after_sales_done:
                    users.handle_after_sales(order["order_id"] for order in self._orders)
                    users.repay(order["order_id"] for order in self._orders if "settled" in order)
                    after_sales_done = True
                    added = f"exchanges and damaged parcels add {users.replacement_orders()} replacement orders"
                    self._display.echo(labelled("returns", added))
                elif all(technique.is_finished for technique in self._techniques):
                    return

    def _advance_techniques(self, runtime: Runtime) -> None:
        if unfinished := [technique for technique in self._techniques if not technique.is_finished]:
            jobs = runtime.queries.jobs.find()
            awaits_crash = any(isinstance(technique, WorkerCrash) for technique in unfinished)
            for technique in unfinished:
                if not (awaits_crash and isinstance(technique, Replay)):  # a replay would block the search for calls
                    technique.advance(jobs)

    def _poll(self, runtime: Runtime, users: SimulatedUsers, started_at: float) -> Iterator[ProgressSnapshot]:
        """Show and yield the progress until the shop fails, `timeout_s` passes or, without it, the orders stall."""
        timeout_s = self._options.timeout_s
        deadline = started_at + timeout_s if timeout_s else time.monotonic() + STALL_TIMEOUT_S
        stages: Mapping[str, int] = {}
        while self._failure is None:
            self._pause(POLL_INTERVAL_S)
            with suppress(StoreUnavailable):
                snapshot = self._snapshot(runtime, users, started_at)
                self._display.update(snapshot)
                yield snapshot
                if timeout_s is None and snapshot.stages != stages:
                    stages = snapshot.stages
                    deadline = time.monotonic() + STALL_TIMEOUT_S
            if time.monotonic() >= deadline:
                cause = "--timeout has passed" if timeout_s else f"no order made progress for {STALL_TIMEOUT_S:.0f} s"
                self._display.echo(f"giving up, because {cause}; see {self._directory / 'logs'}")
                return

    def _pause(self, duration_s: float) -> None:
        if self._wait_for_stop(duration_s):
            raise Interrupted("the demo was stopped")

    def _snapshot(self, runtime: Runtime, users: SimulatedUsers, started_at: float) -> ProgressSnapshot:
        stages = runtime.queries.orders.counts()
        return ProgressSnapshot(
            seconds=time.monotonic() - started_at,
            orders=len(self._orders) + users.replacement_orders(),
            ended=sum(stages.get(stage, 0) for stage in FINAL_STAGES),
            stages=stages,
            captured=0 if self._options.orders else sum(total.captured for total in runtime.queries.orders.totals()),
            processes=len(self._supervisor.pids()) + self._options.workers,
        )

    def _summarize(self, runtime: Runtime, users: SimulatedUsers, seconds: float) -> summary.Summary:
        if self._failure:
            raise Unavailable(self._failure)
        totals = runtime.queries.orders.totals()
        status_counts = Counter[tuple[str, str, str]]()
        for total in totals:  # each currency has its own totals
            status_counts[total.outcome or "open", total.payment, total.fulfillment] += total.orders
        ledger = self._simulator.totals() | (self._checkout.sums() if self._checkout else {})
        charges = (self._checkout or self._simulator).charges()
        placed_ids = summary.placed_orders(runtime.queries.event_log)
        placed = [order for order in self._orders if encode_id(order["order_id"]) in placed_ids]
        return summary.Summary(
            orders=len(self._orders) + users.replacement_orders(),
            ended=sum(total.orders for total in totals if total.outcome),
            axes=status_counts,
            ours=summary.payment_totals(runtime.queries.event_log),
            theirs={kind: ledger[kind] for kind in ("authorized", "captured", "voided", "refunded")},
            sales=check_sales(runtime.queries.event_log, placed, ledger, users.repaid),
            stock=summary.stock(runtime.queries.event_log),
            parcels=summary.parcel_totals(runtime.queries.event_log),
            people=users.action_counts | users.applied_edits(),
            faults=ledger["faults"],
            events=runtime.queries.event_count(),
            restarts=self._supervisor.restarts,
            seconds=seconds,
            missing_orders=len(self._orders) - len(placed),
            charges=len(charges),
            duplicate_charges=summary.duplicate_charges(runtime.queries.event_log, charges),
            techniques={technique.name: technique.result for technique in self._techniques},
        )


class OrderFileDemo(DemoRun):
    """A demo of the user's orders. Fake services drop responses, but no order is declined, cancelled or refunded."""

    behaviour = json.dumps({k: v for k, v in json.loads(scenario.BEHAVIOUR).items() if not k.endswith("_share")})
    techniques = ()

    def _load_orders(self) -> list[dict[str, Any]]:
        return list({order["order_id"]: _for_simulator(order) for order in self._options.orders}.values())

    def _stock_warehouses(self, users: SimulatedUsers) -> None:
        demand = Counter[tuple[str, str]]()
        for order in self._orders:
            for line in order["lines"]:
                if not line.get("digital"):
                    demand[scenario.ROTTERDAM, encode_id(line["sku"])] += line["quantity"]
        self._display.echo(
            f"created sample stock for your orders: {users.deliver(demand, 1):,} units of {counted(len(demand), 'SKU')}"
        )

    def _run_shop(self, runtime: Runtime, users: SimulatedUsers) -> None:
        try:
            self._submit(runtime, self._orders)
        except OrderwrightError as error:
            self._failure = f"the orders could not be submitted: {error}"

    def _run_until_finished(self, runtime: Runtime, users: SimulatedUsers, started_at: float) -> None:
        for snapshot in self._poll(runtime, users, started_at):
            with suppress(StoreUnavailable):
                users.review_holds()
                _collect_pickups(runtime)
                if snapshot.ended == snapshot.orders and _is_idle(runtime):
                    return


def _is_idle(runtime: Runtime) -> bool:
    """Return whether no jobs are pending and all read models have caught up."""
    jobs = runtime.queries.jobs.counts()
    return not (jobs.due + jobs.later + jobs.running) and all(
        not projection.lag_events for projection in runtime.queries.projection_status()
    )


def _environment(directory: Path) -> dict[str, str]:
    """Return the child environment without the user's settings, so that the demo cannot reach a real database."""
    excluded = ("ORDERWRIGHT_", "PG", "DATABASE_URL")
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(excluded)}
    return {**inherited, "ORDERWRIGHT_CONFIG": str((directory / "orderwright.toml").resolve())}


def _for_simulator(order: Mapping[str, Any]) -> dict[str, Any]:
    """Replace a real payment token, and remove what would make the order wait: a preorder date or the user's store."""
    kept = {name: value for name, value in order.items() if name not in {"not_before", "pickup_at"}}
    return kept | ({"payment": {"token": "tok_demo"}} if "payment" in order else {})


def _collect_pickups(runtime: Runtime) -> None:
    for entry in runtime.queries.pick_list.waiting():
        if entry.pickup:
            with suppress(CommandRefused):
                runtime.handler().execute(MarkCollected(entry.order_id, parcel=entry.parcel), actor="clerk")
