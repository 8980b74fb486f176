"""Custom steps for real workers. Each call appends its action and key to a file beside the settings file."""

import os
from pathlib import Path

from orderwright import CustomStep, StepResult

CALL_LOG = "step_calls.txt"
WAITING_COUNTRY = "AT"
"""An order to this country waits for a report after the call of `erp`."""


def _log(action, key):
    with Path(os.environ["ORDERWRIGHT_CONFIG"]).with_name(CALL_LOG).open("a", encoding="utf-8") as file:
        file.write(f"{action} {key}\n")


def _run(order, key):
    _log("run", key)
    waits = order.country == WAITING_COUNTRY and not order.parcel
    return StepResult.pending() if waits else StepResult.done({"key": key})


def _undo(_order, key):
    _log("undo", key)


erp = CustomStep("erp", before="allocate", run=_run, undo=_undo)
engraving = CustomStep("engraving", before="dispatch", run=_run, undo=_undo)
