"""etcd faults. Workers keep the last valid settings, and projectors resume once leases are available again."""

from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import Run
from tests.kit.waiting import await_that

GROUP = "coordination"


def set_batch(run: Run, size: int) -> int:
    """Change the `batch` setting and return the command's exit code."""
    return run.command("settings", "set", f"batch={size}", "--reason", "a row of the fault matrix")


@row("F87", "etcd loses its leader, then its quorum", group=GROUP, level="N")
def members_fail(run: Run) -> None:
    etcd = run.etcd
    assert etcd is not None
    with run.load(120, seconds=8):
        run.await_started(5)
        for fault in ("kill", "freeze", "cut_off"):
            getattr(etcd.leader(), fault)()
            run.record_fault()
            assert set_batch(run, 50 + run.injected) == 0
            etcd.recover()
        for member in etcd.members[:2]:
            member.kill()
            run.record_fault()
        assert set_batch(run, 10) != 0
        run.hold(3.0)
        etcd.recover()
    run.await_closed(1)
    await_that(lambda: set_batch(run, 60) == 0, within_s=30)
    await_that(run.shop.observer.is_idle, within_s=30)
