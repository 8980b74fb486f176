"""Drive an `AsyncClient` from synchronous tests, so that it runs the contract tests of `Client`."""

import asyncio
from contextlib import contextmanager, suppress
from threading import Thread

from orderwright import AsyncClient


class BlockingClient:
    def __init__(self, client, run):
        self._client, self._run = client._client, run
        self._async_client = client

    def __getattr__(self, name):
        return lambda *args, **kwargs: self._run(getattr(self._async_client, name)(*args, **kwargs))

    def events(self, **arguments):
        events = self._async_client.events(**arguments)
        with suppress(StopAsyncIteration):
            while True:
                yield self._run(anext(events))


@contextmanager
def blocking_client(**target):
    loop = asyncio.new_event_loop()
    thread = Thread(target=loop.run_forever, daemon=True)
    thread.start()

    def run(awaitable):
        async def wait():
            return await awaitable

        return asyncio.run_coroutine_threadsafe(wait(), loop).result()

    try:
        client = run(AsyncClient.connect(**target))
        try:
            yield BlockingClient(client, run)
        finally:
            run(client.close())
    finally:
        run(loop.shutdown_asyncgens())
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
