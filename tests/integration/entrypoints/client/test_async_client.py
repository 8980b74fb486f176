"""What `AsyncClient` adds to the contract in `test_client_contract.py`: concurrency, cancellation and closing."""

import asyncio
import inspect
from threading import Event

import psycopg
import pytest

from orderwright import AsyncClient, Client, CommandRefused, Misconfigured, Transient
from orderwright.entrypoints.client import async_client
from tests.kit.corpus import document


def test_each_method_of_the_client_is_async_with_the_same_arguments():
    def methods(cls):
        names = {name for name in vars(cls) if not name.startswith("_")} - {"from_runtime"}
        return {name: list(inspect.signature(getattr(cls, name)).parameters.values()) for name in names}

    assert methods(AsyncClient) == methods(Client)
    assert [name for name in methods(Client) if not inspect.iscoroutinefunction(getattr(AsyncClient, name))] == [
        "events"
    ]


def test_the_loop_runs_during_a_blocked_call_and_polling_occupies_no_thread(database, monkeypatch):
    monkeypatch.setattr(async_client, "THREADS", 1)

    async def main():
        async with await AsyncClient.connect(database) as client:
            events = client.events(types=["OrderPlaced"], follow=True)
            waiting = asyncio.gather(client.wait_for("1", "placed"), anext(events))
            await asyncio.sleep(0)  # starts both tasks
            await client.submit(document(order_id="1"))
            assert [result.order_id for result in await waiting] == ["1", "1"]
            with psycopg.connect(database) as blocker:
                blocker.execute("LOCK events")
                reading = asyncio.create_task(client.get_order("1"))
                assert not (await asyncio.wait([reading], timeout=0.01))[0]
            assert (await reading).status == "placed"
            with pytest.raises(CommandRefused, match="synchronous function"):
                await client.wait_for("1", main)
        assert [event async for event in events] == []
        with pytest.raises(Misconfigured, match="closed"):
            await client.get_order("1")

    asyncio.run(main())


def test_a_call_that_is_cancelled_or_times_out_while_it_waits_for_a_thread_is_never_sent(database, monkeypatch):
    monkeypatch.setattr(async_client, "THREADS", 1)
    released = Event()

    def no_orders():
        released.wait(30)
        yield from ()

    async def main():
        async with await AsyncClient.connect(database) as client:
            busy = asyncio.create_task(client.submit_many(no_orders()))
            cancelled = asyncio.create_task(client.submit(document(order_id="1")))
            await asyncio.sleep(0)  # starts both tasks
            cancelled.cancel()
            with monkeypatch.context() as patch:
                patch.setattr(client._client, "_timeout", 0.01)
                with pytest.raises(Transient, match="was not sent"):
                    await client.submit(document(order_id="2"))
            released.set()
            assert await busy == []
            assert [event async for event in client.events()] == []

    asyncio.run(main())
