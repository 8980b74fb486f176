"""Overload, resource exhaustion and random combinations of faults."""

import fcntl
import os
import resource
from typing import TYPE_CHECKING

from tests.faults.chaos.matrix import row
from tests.faults.chaos.rows.database import RESTART_ERRORS
from tests.faults.chaos.run import SCALE, Run
from tests.kit.faults import signals
from tests.kit.waiting import await_that

if TYPE_CHECKING:
    from collections.abc import Callable

GROUP = "capacity"


@row(
    "F6", "a worker runs out of memory", group=GROUP, level="N", errors=("MemoryError", "Traceback", "memory", "thread")
)
def out_of_memory(run: Run) -> None:
    with run.load(100, seconds=3):
        run.await_started(5)
        for name in ("worker-1", "worker-2"):
            pid = run.shop.role(name).pid
            resource.prlimit(pid, resource.RLIMIT_AS, (signals.address_space(pid), resource.RLIM_INFINITY))
            run.record_fault()
            run.hold(2)
            if signals.state(pid):
                run.kill(name)


@row("F89", "a worker's log pipe is full", group=GROUP, level="N")
def log_is_full(run: Run) -> None:
    role, pipe = run.shop.role("worker-1"), run.shop.folder / "full.pipe"
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    fcntl.fcntl(reader, fcntl.F_SETPIPE_SZ, 4096)
    role.kill()
    log, role.log = role.log, pipe
    role.start()
    run.record_fault()
    run.submit(150, seconds=3)
    run.await_closed(1)
    role.kill()
    os.close(reader)
    role.log = log
    role.start()


@row("F94", "orders arrive faster than they can be processed", group=GROUP, level="N", outage_s=30)
def overload(run: Run) -> None:
    orders = 2000 * SCALE
    with run.load(orders, seconds=4 * SCALE):
        run.record_fault(orders)
    await_that(lambda: run.closed() == orders, within_s=120 * SCALE)


@row("F95", "workers start with a backlog of 2,000 orders", group=GROUP, level="N", outage_s=60)
def backlog(run: Run) -> None:
    orders = 2000 * SCALE
    for role in run.shop.workers():
        role.kill()
    run.submit(orders, seconds=SCALE)
    run.record_fault(orders)
    before = 0.0
    for role in run.shop.workers():
        role.start()
    await_that(lambda: run.closed() >= 200, within_s=60)
    before = max(signals.resident_mb(role.pid) for role in run.shop.workers())
    await_that(lambda: run.closed() == orders, within_s=150 * SCALE)
    after = max(signals.resident_mb(role.pid) for role in run.shop.workers())
    run.notes.append(f"resident {before:.0f} MB at the beginning, {after:.0f} MB at the end")


def random_faults(run: Run) -> None:
    cluster, shop = run.shop.cluster, run.shop
    shop.configure_simulator(faults={"drop_after": 0.05, "error_after": 0.03, "garbage": 0.02})

    def freeze() -> None:
        with signals.frozen([shop.role("worker-2").pid]):
            run.hold(4)

    def restart() -> None:
        cluster.kill()
        cluster.start()

    faults: dict[str, Callable[[], object]] = {
        "kill worker": lambda: run.kill(run.rng.choice(["worker-1", "worker-2"])),
        "kill relay": lambda: run.kill("relay"),
        "kill projector": lambda: run.kill("projector"),
        "kill simulator": lambda: signals.kill(shop.simulator.pid),
        "terminate sessions": cluster.terminate_backends,
        "freeze worker": freeze,
        "restart database": restart,
    }
    chosen = [run.rng.choice(list(faults)) for _ in range(12)]
    run.notes.append(", ".join(sorted(set(chosen))))
    with run.load(200, seconds=15):
        for name in chosen:
            run.hold(run.rng.uniform(0.3, 1.5))
            faults[name]()
            run.record_fault()
    run.await_closed(0.9)


for suffix in ("", "b", "c", "d", "e"):  # the row number is part of the random seed
    row(f"F100{suffix}", "a random sequence of 12 faults", group=GROUP, level="N", outage_s=60, errors=RESTART_ERRORS)(
        random_faults
    )
