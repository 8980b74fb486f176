"""A job waits while the worker lacks its custom step, as during a deploy or after a rollback."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import StepResult
from orderwright import commands as c
from orderwright.domain.errors import Transient
from tests.kit.shop.shop import Shop

RUN = "run o1:step:erp:1"
UNDO = "undo o1:step:erp:1"
SKIP = c.SkipStep("o1", name="erp", note="done manually")


@pytest.fixture
def shop():
    with closing(Shop.with_custom_steps()) as shop:
        shop.fill(cup=3, pot=1)
        yield shop


def reach_a_missing_step(shop, **options):
    shop.add_step("approval", before="authorize", run=None, undo=None, timeout=timedelta(days=2))
    shop.add_step(**options)
    shop.submit()
    shop.steps.clear()
    shop.complete("approval")


def assert_job_waits(shop, *, attempts=0):
    """Pass the attempt limit and the retry deadline."""
    for _ in range(10):
        shop.advance(hours=3)
    [job] = [job for job in shop.store.runs() if job.dependency == "step:erp"]
    assert (job.state, job.attempts, job.last_error.partition(":")[0]) == ("ready", attempts, "StepMissing")


@pytest.mark.parametrize("on_timeout", ["continue", "cancel", "hold"])
def test_a_run_neither_starts_nor_times_out_until_a_worker_has_the_step(shop, on_timeout):
    reach_a_missing_step(shop, timeout=timedelta(hours=1), on_timeout=on_timeout)
    assert_job_waits(shop)
    assert (shop.statuses(), shop.parcels()) == (["done", "planned"], [])
    shop.add_step(result=StepResult.done())
    shop.advance(seconds=10)
    shop.ship()
    assert (shop.calls, shop.closed("o1")) == ([RUN], True)


@pytest.mark.parametrize("before", ["allocate", "dispatch"])
@pytest.mark.parametrize("command", [SKIP, c.CancelOrder("o1")], ids=["skip", "cancel"])
def test_an_order_can_end_without_a_step_that_never_ran(shop, command, before):
    reach_a_missing_step(shop, before=before)
    assert_job_waits(shop)
    shop.do(command)
    shop.ship()
    assert (shop.calls, shop.closed("o1")) == ([], True)


def test_a_run_that_failed_before_the_rollback_can_be_skipped(shop):
    shop.add_step(result=Transient("busy", retry_after_s=60))
    shop.submit()
    shop.steps.clear()
    assert_job_waits(shop, attempts=1)
    shop.do(SKIP)
    shop.advance(seconds=10)
    shop.ship()
    assert (shop.calls, shop.closed("o1")) == ([RUN], True)


@pytest.mark.parametrize("missing", ["step", "undo"])
@pytest.mark.parametrize("remedy", ["deploy", "skip"])
def test_an_undo_waits_until_it_is_deployed_or_skipped(shop, missing, remedy):
    shop.add_step(result=StepResult.done())
    shop.submit()
    shop.steps.clear()
    if missing == "undo":
        shop.add_step(undo=None)
    shop.do(c.CancelOrder("o1"))
    assert_job_waits(shop)
    assert not shop.closed("o1")
    assert "Voided" in shop.event_types("o1")
    if remedy == "deploy":
        shop.add_step()
    else:
        shop.do(SKIP)
    shop.advance(seconds=10)
    assert (shop.calls, shop.closed("o1")) == ([RUN, UNDO] if remedy == "deploy" else [RUN], True)
