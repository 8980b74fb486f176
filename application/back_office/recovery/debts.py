"""Move the storefront's open debts to staff after a restore or failover, without waiting for `orderwright recover`.

A job or a command requests the recovery check of its order. An order with an open debt may never get either.
"""

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from orderwright.application.pipeline.commands.command import CommandContext, OrderCommand, Transition
from orderwright.application.pipeline.commands.consequences import request_recovery
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import CommandRefused, Poison, Transient, VersionConflict
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.context import Changes
from orderwright.domain.process.core.events import RecoveryRequested
from orderwright.domain.process.core.restore import Restore

log = get_logger()


@dataclass(frozen=True)
class _RequestRecovery(OrderCommand):
    operation = "request_recovery"
    records = (RecoveryRequested,)
    doubts_repetition = False

    restore: Restore

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        return request_recovery(view, context, lambda: self.restore)

    def audit_type(self, _change: Transition) -> str:
        return ""  # no person has decided this


def move_debts_to_staff(handler: CommandHandler, restore: Restore, find_orders: Callable[[], Iterable[str]]) -> None:
    """Request the recovery check of the orders whose repayment may be lost. Retry while the database is unavailable."""
    backoff = Backoff()
    while True:
        try:
            for order_id in find_orders():
                try:
                    handler.execute(_RequestRecovery(order_id, restore), actor="recovery")
                except (CommandRefused, Poison) as error:
                    log.warning("cannot check the debt of an order", order_id=order_id, reason=str(error))
        except (Transient, VersionConflict) as error:
            log.warning("cannot check the storefront's debts; will retry", reason=str(error), throttle=True)
            time.sleep(backoff.next_delay())
        else:
            return
