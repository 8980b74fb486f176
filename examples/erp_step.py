"""A custom step that sends B2B orders to an ERP and waits for its answer: custom_steps = ["erp_step:erp_step"]."""

import os
from datetime import timedelta

import urllib3

from orderwright import Client, CustomStep, StepOrder, StepResult
from orderwright.commands import CompleteStep

ERP = os.environ["ERP_URL"]


def send_to_erp(order: StepOrder, key: str) -> StepResult:
    lines = [{"sku": line.sku, "quantity": line.quantity, "amount": line.amount} for line in order.lines]
    body = {"key": key, "order_id": order.order_id, "currency": order.currency, "lines": lines}
    response = urllib3.request("PUT", f"{ERP}/orders", json=body, timeout=10, retries=False)  # idempotent by key
    if response.status == 422:
        return StepResult.refused(response.json()["error"])
    if response.status not in {200, 202}:
        raise RuntimeError(f"the ERP answered {response.status}")  # the worker retries
    return StepResult.pending() if response.status == 202 else StepResult.done(response.json())


def withdraw_from_erp(_order: StepOrder, key: str) -> None:
    response = urllib3.request("DELETE", f"{ERP}/orders", fields={"key": key}, timeout=10, retries=False)
    if response.status not in {204, 404}:  # 404: the order never reached the ERP
        raise RuntimeError(f"the ERP answered {response.status}")


def on_erp_approval(client: Client, order_id: str, key: str, number: str) -> None:  # call it from your webhook view
    client.execute(CompleteStep(order_id, name="erp", step_key=key, data={"number": number}))


erp_step = CustomStep(
    "erp", before="allocate", run=send_to_erp, undo=withdraw_from_erp,
    when=lambda order: "b2b" in order.tags, timeout=timedelta(days=2),
)  # fmt: skip
