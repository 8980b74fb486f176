"""A custom step that hangs and a report that is slow. A process loads both through the `custom_steps` setting.

Tests must not import this module, because it adds the report to the product's list.
"""

from threading import Event

from orderwright import CustomStep
from orderwright.application.back_office.reports.period_reports import REPORTS, Report

HANGING_ORDER = "HANGING"
REPORT_LOCK = 4242
"""The report keeps a pooled connection while a test holds this advisory lock."""


def _rows(store, _period):
    with store.transaction() as transaction:
        transaction.connection.execute("SET LOCAL lock_timeout = 0")
        transaction.connection.execute("SELECT pg_advisory_xact_lock_shared(%s)", [REPORT_LOCK])
    yield ["done"]


REPORTS["slow"] = Report("waits for a lock", ["result"], _rows)
hanging = CustomStep(
    "erp",
    before="allocate",
    run=lambda _order, _key: Event().wait(),
    when=lambda order: order.order_id == HANGING_ORDER,
)
