"""A custom step that logs a line and then fails."""

import logging

from orderwright import CustomStep


def _book(_order, _key):
    logging.getLogger(__name__).info("booking the order", extra={"ledger_id": 7})
    raise ValueError("unknown cost center")


step = CustomStep("erp", before="authorize", run=_book)
