"""The asyncio form of `Client`. Each method is derived from the method of the same name and runs it in a thread."""

import asyncio
import os
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial, wraps
from typing import Any, Concatenate, ParamSpec, Self, TypeVar, overload

from orderwright.application.back_office.api.models import Order
from orderwright.application.pipeline.feed.envelope import Envelope
from orderwright.domain.errors import Misconfigured, Unavailable
from orderwright.domain.event import Event
from orderwright.entrypoints.client.client import Client, Milestone, Pause
from orderwright.entrypoints.client.http_transport import MAX_IDLE_CONNECTIONS
from orderwright.entrypoints.client.pooled_calls import CallPool
from orderwright.entrypoints.client.redirection import calling_module

E = TypeVar("E", bound=Event)
P = ParamSpec("P")
T = TypeVar("T")

THREADS = MAX_IDLE_CONNECTIONS


def _derive(
    method: Callable[Concatenate[Client, P], T],
) -> Callable[Concatenate["AsyncClient", P], Coroutine[Any, Any, T]]:
    """Return a coroutine method with the signature and documentation of a `Client` method."""

    @wraps(method)
    async def run(self: "AsyncClient", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await self._run(partial(method, self._client, *args, **kwargs))

    return run


class AsyncClient:
    """`Client` for asyncio, with the same methods, arguments, results and errors. No method blocks the event loop.

    Await each method, and iterate over `events` with `async for`. Up to 16 calls run at a time, on the client's own
    threads. Another call waits for a thread for at most the client's timeout, and then raises `Transient`. `wait_for`
    and `events` do not use those threads while they wait. Cancelling a task does not undo a call that has started.

    At module level, write `AsyncClient(Client.connect(lazy=True))`. The client works with any event loop.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self._executors: dict[int, CallPool] = {}  # by process ID, because threads do not survive a fork

    @classmethod
    async def connect(
        cls,
        url: str | None = None,
        *,
        token: str | None = None,
        timeout: float = 30.0,  # noqa: ASYNC109 - the same argument as in `Client`
        by: str = "program",
        lazy: bool = False,
    ) -> Self:
        """Connect like `Client.connect`. Close the client, or write `async with await AsyncClient.connect()`."""
        executor = CallPool(1, name="orderwright-connect")
        future = executor.submit(partial(Client.connect, url, token=token, timeout=timeout, by=by, lazy=lazy))
        try:
            client = await asyncio.wrap_future(future)
        except asyncio.CancelledError:
            executor.submit(partial(_close_abandoned, future))
            raise
        finally:
            executor.shutdown(wait=False)
        if client._redirection:
            client._redirection.creator = calling_module()  # the connecting thread cannot see the caller
        return cls(client)

    submit = _derive(Client.submit)
    submit_many = _derive(Client.submit_many)
    get_order = _derive(Client.get_order)
    list_orders = _derive(Client.list_orders)
    list_emails = _derive(Client.list_emails)
    list_attention_items = _derive(Client.list_attention_items)
    list_returns = _derive(Client.list_returns)
    get_stock = _derive(Client.get_stock)
    get_reservation = _derive(Client.get_reservation)
    list_stock_history = _derive(Client.list_stock_history)
    list_incoming_stock = _derive(Client.list_incoming_stock)
    set_bundle = _derive(Client.set_bundle)
    list_bundles = _derive(Client.list_bundles)
    remove_bundle = _derive(Client.remove_bundle)
    print_labels = _derive(Client.print_labels)
    print_slips = _derive(Client.print_slips)
    execute = _derive(Client.execute)
    call = _derive(Client.call)

    async def wait_for(
        self,
        order_id: str,
        until: Milestone | Callable[[Order], object] = "closed",
        *,
        timeout: float | None = None,  # noqa: ASYNC109 - the same argument as in `Client`
    ) -> Order:
        """Like `Client.wait_for`. A function that is passed as `until` runs in a thread and must not be async."""
        polls = self._client._poll_order(order_id, until, timeout)
        while not isinstance(step := await self._run(polls.__next__), Order):
            await _pause(step)
        return step

    @overload
    def events(
        self, *, after: int = 0, types: Iterable[str] = (), order_id: str | None = None, follow: bool = False
    ) -> AsyncIterator[Envelope[Any]]: ...

    @overload
    def events(
        self, *, after: int = 0, types: Iterable[type[E]], order_id: str | None = None, follow: bool = False
    ) -> AsyncIterator[Envelope[E]]: ...

    @overload
    def events(
        self, *, after: int = 0, types: Iterable[type[Event] | str], order_id: str | None = None, follow: bool = False
    ) -> AsyncIterator[Envelope[Any]]: ...

    async def events(
        self,
        *,
        after: int = 0,
        types: Iterable[type[Event] | str] = (),
        order_id: str | None = None,
        follow: bool = False,
    ) -> AsyncIterator[Envelope[Any]]:
        """Like `Client.events`, for `async for`."""
        polls = self._client._poll_events(after, types, order_id, follow=follow)
        while (
            not (follow and self._client._closed) and (step := await self._run(lambda: next(polls, None))) is not None
        ):
            if isinstance(step, tuple):
                for item in step:
                    yield item.to_envelope()
            else:
                await asyncio.sleep(step)

    async def close(self) -> None:
        """Close the connections that this process opened."""
        closer = CallPool(1, name="orderwright-close")  # the client's threads may all be busy
        try:
            await asyncio.wrap_future(closer.submit(self._client.close))
        finally:
            closer.shutdown(wait=False)
            with suppress(KeyError):
                self._executors.pop(os.getpid()).shutdown(wait=False)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _run(self, function: Callable[[], T]) -> T:
        """Run the function on the client's threads, so that an outage cannot exhaust the loop's default executor."""
        if self._client._closed:
            raise Misconfigured("the client is closed; create another with AsyncClient.connect()")
        pid, timeout = os.getpid(), self._client._timeout
        executor = self._executors.get(pid) or self._executors.setdefault(
            pid, CallPool(THREADS, name="orderwright-async-client")
        )
        future = executor.submit(function)
        result = asyncio.wrap_future(future)
        try:
            await asyncio.wait([result], timeout=timeout)
            if future.cancel():  # succeeds only if the call has not started
                raise Unavailable(
                    f"the call was not sent, because {THREADS} other calls were running for {timeout:g} s"
                )
            return await result
        finally:
            result.cancel()


async def _pause(pause: Pause) -> None:
    if not pause.until:
        await asyncio.sleep(pause.seconds)
        return
    change = asyncio.wrap_future(pause.until)
    try:
        await asyncio.wait([change], timeout=pause.seconds)
    finally:
        change.cancel()


def _close_abandoned(connecting: Future[Client]) -> None:
    if not (connecting.cancelled() or connecting.exception()):
        connecting.result().close()
