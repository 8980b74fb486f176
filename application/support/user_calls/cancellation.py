"""The signal with which a worker cancels the coroutines of a call. Unlike `event_loop.py`, it needs no asyncio."""

from concurrent.futures import Future
from contextvars import ContextVar

current_cancellation: ContextVar[Future[None] | None] = ContextVar("current_cancellation", default=None)
"""A future that completes when the worker no longer wants the result of the current call."""
