"""Repeat the erasures that a restore or failover may have undone, without waiting for `orderwright recover`."""

from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING, Protocol

from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import OrderwrightError

if TYPE_CHECKING:
    from orderwright.application.back_office.privacy.erasure_log import ErasureLog
    from orderwright.application.back_office.privacy.restored_after_erasure import RepeatedErasures
    from orderwright.application.pipeline.dead_letters.decisions import Operator

log = get_logger()


class Restores(Protocol):
    """The database's record of restores and failovers."""

    def erasures_to_repeat(self) -> tuple[datetime, datetime] | None:
        """Return the period whose erasures may have been undone, or None."""

    def mark_erasures_repeated(self, at: datetime) -> None: ...


def start_repeating_erasures(
    restores: Restores,
    erasure_log: Callable[[], "ErasureLog"],
    repeat_erasures: Callable[["Operator"], "RepeatedErasures"],
) -> None:
    """Repeat the erasures in a background thread, if a restore or failover that nobody has handled may have undone one."""

    def repeat(since: datetime, at: datetime) -> None:
        from orderwright.application.pipeline.dead_letters.decisions import Operator  # loads the operators' commands

        try:
            if any(since <= entry.at <= at for entry in erasure_log().entries()):
                result = repeat_erasures(Operator(by="recovery", reason="database restored"))
                log.warning("repeated erasures after a restore", count=result.customers, advice=[*result.warnings()])
                restores.mark_erasures_repeated(at)
        except (OrderwrightError, OSError) as error:
            log.warning("cannot repeat erasures after a restore; run `orderwright recover`", reason=str(error))

    if period := restores.erasures_to_repeat():
        OwnThread(target=repeat, args=period, name="repeat-erasures", daemon=True).start()
