"""How the shop's functions are called, and how their exceptions are reported."""

import asyncio
import io
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from inspect import signature
from unittest.mock import patch

import pytest

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.diagnostics import logs, shop_logs
from orderwright.application.support.user_calls.calls import call_user_code
from orderwright.application.support.user_calls.failures import type_and_location
from orderwright.domain.errors import Poison
from orderwright.infrastructure.gateways.adapter_selection import Services
from orderwright.infrastructure.gateways.provider import AdapterContext

EMAIL = "customer@example.com"


class Unprintable(Exception):
    def __str__(self):
        raise AttributeError


@pytest.fixture
def logged():
    stream = io.StringIO()
    with patch.object(shop_logs, "set_defaults"):
        logs.configure(pretty=False, level="info", stream=stream)
    return lambda: [json.loads(line) for line in stream.getvalue().splitlines()]


def fail(error):
    raise error


async def fail_later(error):
    await asyncio.sleep(0)
    fail(error)


@pytest.mark.parametrize("function", [fail, fail_later])
@pytest.mark.parametrize(
    "kind",
    [ValueError, asyncio.CancelledError, SystemExit, KeyboardInterrupt, GeneratorExit, BaseException, Unprintable],
)
def test_any_exception_becomes_an_ordinary_failure_and_logs_only_frames(function, kind, logged):
    with ThreadPoolExecutor(1) as pool:
        error = pool.submit(call_user_code, lambda: function(kind(EMAIL)), name="erp").exception(10)
    assert isinstance(error, Exception)
    assert str(error)
    assert type_and_location(error) == f"{kind.__name__} at test_calls.py:{fail.__code__.co_firstlineno + 1}"
    assert logged()[0]["exception"].endswith(f"in fail\n{kind.__name__}")
    assert EMAIL not in str(logged())


def test_the_log_has_the_frames_of_causes_and_of_a_groups_members(logged):
    async def run_tasks():
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(fail_later(KeyError(EMAIL)))
        except ExceptionGroup as error:
            raise ValueError(EMAIL) from error

    with pytest.raises(ValueError):
        call_user_code(run_tasks, name="erp")
    assert "in fail\nKeyError" in logged()[0]["exception"]
    assert EMAIL not in str(logged())


@pytest.mark.parametrize("kind", [KeyboardInterrupt, pytest.fail.Exception])
def test_an_interrupt_still_stops_the_main_thread(kind):
    with pytest.raises(kind):
        call_user_code(lambda: fail(kind()), name="erp")


def test_calls_from_several_threads_overlap_on_one_loop():
    barrier = asyncio.Barrier(4)
    with ThreadPoolExecutor(4) as pool:
        results = [pool.submit(call_user_code, lambda: asyncio.wait_for(barrier.wait(), 10), name="") for _ in range(4)]
    assert {result.result() for result in results} == {0, 1, 2, 3}


@pytest.mark.parametrize("stop", [sys.exit, lambda: asyncio.get_running_loop().stop()])
def test_the_shops_code_cannot_stop_the_loop(stop):
    async def step():
        asyncio.get_running_loop().call_soon(stop)
        return await asyncio.sleep(0, "done")

    assert [call_user_code(step, name="erp") for _ in range(2)] == ["done", "done"]


class Gateway:
    def inquire(self, key):
        fail(key)


def test_a_custom_adapter_keeps_its_interface_and_errors_but_cannot_stop_the_worker(logged):
    gateway = Services(AdapterContext(Settings(payment_service=f"{__name__}:Gateway"), ExitStack())).payments()
    assert list(signature(gateway.inquire).parameters) == ["key"]
    assert not hasattr(gateway, "refund")
    with pytest.raises(Poison):
        gateway.inquire(Poison("unknown key"))
    with pytest.raises(Exception, match=EMAIL):
        gateway.inquire(asyncio.CancelledError(EMAIL))
    assert [entry["name"] for entry in logged()] == ["Gateway.inquire"]
