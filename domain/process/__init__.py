"""The process manager, which decides what to do next for an order, and the steps that it schedules.

Each subject has a folder with its rules, its steps and its needs-attention items (`attention.py`). `scheduling.py` says
when each step runs, and `steps/` registers and starts it. An import contract in `pyproject.toml` orders the subjects.
"""

from orderwright.domain.process.core.events import (
    AttentionDismissed,
    CommentAdded,
    DelayEmailPrepared,
    MoneyOwedSettled,
    OutsideRefundApproved,
    ProcessEvent,
    RecoveryChecked,
    RecoveryRequested,
    ServiceMessageReceived,
    ShopChange,
    ShopChangeDetected,
    StepDiscarded,
    StepEvent,
    StepFailed,
    StepRestored,
    StepRetried,
    StepSucceeded,
)
from orderwright.domain.process.core.jobs import AUTHORIZATION, LIST_RECHECK
from orderwright.domain.process.core.order_view import OrderStreamEvent, OrderView, Process, evolve_process, extend
from orderwright.domain.process.core.ordinals import Template
from orderwright.domain.process.core.pending_calls import awaited, is_open
from orderwright.domain.process.core.processing_settings import Policy
from orderwright.domain.process.manager import failures, is_stuck, react
from orderwright.domain.process.payments.timing import awaits_capture, ended_unseen, to_capture
from orderwright.domain.streams import (
    fulfillment_id,
    fulfillment_stream,
    order_stream,
    payment_stream,
    process_stream,
    stock_stream,
)

__all__ = [
    "AUTHORIZATION",
    "LIST_RECHECK",
    "AttentionDismissed",
    "CommentAdded",
    "DelayEmailPrepared",
    "MoneyOwedSettled",
    "OrderStreamEvent",
    "OrderView",
    "OutsideRefundApproved",
    "Policy",
    "Process",
    "ProcessEvent",
    "RecoveryChecked",
    "RecoveryRequested",
    "ServiceMessageReceived",
    "ShopChange",
    "ShopChangeDetected",
    "StepDiscarded",
    "StepEvent",
    "StepFailed",
    "StepRestored",
    "StepRetried",
    "StepSucceeded",
    "Template",
    "awaited",
    "awaits_capture",
    "ended_unseen",
    "evolve_process",
    "extend",
    "failures",
    "fulfillment_id",
    "fulfillment_stream",
    "is_open",
    "is_stuck",
    "order_stream",
    "payment_stream",
    "process_stream",
    "react",
    "stock_stream",
    "to_capture",
]
