"""The workers restart with another payment gateway, or with another URL of the same one, while orders are open."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import TIMEOUT_S, Run
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

GROUP = "rabbitmq"
ORDERS = 12


@contextmanager
def authorized_orders(run: Run) -> Iterator[int]:
    """Keep new orders between their authorization and their allocation. Yield how many were authorized."""
    assert run.command("settings", "set", "paused=allocate", "--reason", "test") == 0
    try:
        run.arm("none")  # a new worker reads the pause before its first job
        run.submit(ORDERS, seconds=0.1)
        await_that(lambda: run.queued_runs("allocate") + run.closed() == ORDERS, within_s=TIMEOUT_S)
        yield run.queued_runs("allocate")
        run.record_fault()
    finally:
        assert run.command("settings", "unset", "paused", "--reason", "test") == 0


@row("F280", "another payment gateway while orders hold authorizations, then the first one again", group=GROUP)
def another_gateway(run: Run) -> None:
    (folder := run.shop.folder / "second-gateway").mkdir(exist_ok=True)
    second = Simulator(folder, seed=2)
    try:
        with authorized_orders(run) as authorized:
            run.arm("none", ORDERWRIGHT_PAYMENT_SERVICE=second.url)

        def shipped() -> int:
            return run.count("HandedOver", "fulfillment")

        await_that(
            lambda: shipped() or run.count("ProviderChangeDetected", "process") == authorized, within_s=TIMEOUT_S
        )
        assert not shipped(), "goods shipped on a payment that the gateway does not know"
        await_that(lambda: "changed providers" in [finding["check"] for finding in run.doctor()], within_s=TIMEOUT_S)
        assert not shipped()
        run.arm("none")
        run.await_closed(1.0)
        assert second.rows("SELECT key FROM requests") == []
        run.notes.append(f"{authorized} orders waited")
    finally:
        second.kill()


@row("F281", "one worker gets another URL of the same providers while orders hold authorizations", group=GROUP)
def another_url(run: Run) -> None:
    [(url,)] = run.query("SELECT name FROM provider_connections WHERE service = 'payment' AND number = 0")
    with authorized_orders(run):
        run.arm("none", "worker-2", ORDERWRIGHT_GATEWAY_URL=url.replace("127.0.0.1", "localhost"))
    renamed = "SELECT provider FROM provider_connections WHERE name LIKE '%localhost%'"
    await_that(lambda: run.query(renamed) == [(0,), (0,)], within_s=TIMEOUT_S)
    run.await_closed(1.0)
    assert not run.count("ProviderChangeDetected", "process")
