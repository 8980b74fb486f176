"""The definition of a custom step, and steps that are HTTP endpoints."""

import json
from contextlib import ExitStack
from datetime import timedelta
from unittest.mock import Mock

import pytest

from orderwright import CustomStep, Misconfigured
from orderwright.application.back_office.custom_steps.definition import load_steps
from orderwright.domain.errors import Poison, RateLimited, Transient
from orderwright.domain.outside import CallCustomStep, CustomStepResult, StepSubject
from orderwright.domain.personal import Person
from orderwright.domain.values import NO_ADDRESS, Units
from orderwright.infrastructure.gateways.custom_steps import CustomStepCaller
from tests.kit.custom_steps.erp import fake_erp
from tests.kit.orders import an_order

STEP = CustomStep("erp", before="close", timeout=timedelta(days=1))


async def asynchronous(order, key): ...


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        ({"name": "ERP"}, "lowercase"),
        ({"before": "ship"}, "authorize, allocate, dispatch, close"),
        ({"timeout": None}, "`run`, `timeout` or both"),
        ({"timeout": 60}, "positive timedelta"),
        ({"on_timeout": "skip"}, "hold, cancel or continue"),
        ({"on_timeout": "cancel"}, "nothing is left to cancel"),
        ({"when": asynchronous}, "`when` must be a function"),
        ({"run": "erp.example/orders"}, "must be a URL"),
        ({"undo": lambda _order: None}, r"\(order, key\)"),
        ({"when": True}, "`when`"),
        ({"concurrency": 0}, "at least 1"),
        ({"call_timeout": 30}, "`call_timeout` must be a positive timedelta"),
        ({"call_timeout": timedelta(hours=2)}, "at most an hour"),
    ],
)
def test_an_invalid_definition_names_the_problem(arguments, problem):
    with pytest.raises(Misconfigured, match=problem):
        CustomStep(**{"name": "erp", "before": "close", "timeout": timedelta(days=1)} | arguments)


@pytest.mark.parametrize(
    ("names", "problem"),
    [(["MISSING"], "cannot import"), (["asynchronous"], "not a CustomStep"), (["STEP"] * 2, "two steps have the name")],
)
def test_an_invalid_setting_names_the_problem(names, problem):
    with pytest.raises(Misconfigured, match=problem):
        load_steps(f"{__name__}:{name}" for name in names)


@pytest.fixture(scope="module")
def erp():
    with fake_erp() as server:
        yield server


def call(erp, status, body=b"", *, undo=False):
    erp.replies[:] = [(status, body)]
    url = f"{erp.url}/steps/?code=1"
    step = CustomStep("erp", before="allocate", run=url, undo=url, headers={"Authorization": "Bearer t"})
    subject = StepSubject(placed=an_order(), country="DE", units=(Units(line=1, sku="cup", quantity=2),))
    person = Person(ship_to=NO_ADDRESS, email="a@shop.example", line_texts=((1, "For Charles"),))
    with ExitStack() as stack:
        request = CallCustomStep(key="o1:step:erp:1", name="erp", undo=undo, subject=subject, person=person)
        return CustomStepCaller.connect({"erp": step}, stack, 5).call(request)


@pytest.mark.parametrize(
    ("status", "body", "result"),
    [
        (201, b'{"number": 7}', CustomStepResult(outcome="done", data='{"number":7}')),
        (204, b"", CustomStepResult(outcome="done")),
        (202, b"queued", CustomStepResult(outcome="pending")),
        (422, b"no\x00credit\xff", CustomStepResult(outcome="refused", reason="no credit\ufffd")),
    ],
)
def test_the_status_decides_the_outcome(erp, status, body, result):
    assert call(erp, status, body) == result


@pytest.mark.parametrize(
    ("status", "error"),
    [(200, Poison), (302, Poison), (404, Poison), (401, Transient), (500, Transient), (429, RateLimited)],
)
def test_any_other_response_is_an_error(erp, status, error):
    with pytest.raises(error, match=f"`run` of the step erp returned status {status}") as raised:
        call(erp, status, b"<html>Log in</html>")
    assert type(raised.value) is error


def test_a_reminder_goes_to_its_own_url_with_its_own_key(erp):
    erp.replies[:] = [(200, b"sent")]
    step = CustomStep(
        "id", before="allocate", timeout=timedelta(days=2), remind=f"{erp.url}/remind", remind_after=[timedelta(days=1)]
    )
    subject = StepSubject(placed=an_order(), country="DE", units=())
    person, key = Person(ship_to=NO_ADDRESS), "o1:step:id:1:remind:1"
    with ExitStack() as stack:
        request = CallCustomStep(key=key, name="id", undo=False, remind=True, subject=subject, person=person)
        assert CustomStepCaller.connect({"id": step}, stack, 5).call(request).outcome == "done"
    _, path, headers, body = erp.requests[-1]
    assert (path, headers["Idempotency-Key"], json.loads(body)["action"]) == ("/remind", key, "remind")


def test_the_undo_has_the_same_key_but_its_own_idempotency_header(erp):
    call(erp, 200, b"OK", undo=True)
    _, path, headers, body = erp.requests[-1]
    sent = json.loads(body)
    assert (path, headers["Authorization"], headers["Idempotency-Key"]) == (
        "/steps/?code=1",
        "Bearer t",
        "o1:step:erp:1:undo",
    )
    assert (sent["action"], sent["key"], sent["order"]["customer"]) == ("undo", "o1:step:erp:1", None)
    assert [(line["quantity"], line["amount"], line["text"]) for line in sent["order"]["lines"]] == [
        (2, 666, "For Charles")
    ]


def test_a_url_gets_the_steps_own_time_limit(monkeypatch):
    pool = Mock()
    monkeypatch.setattr("orderwright.infrastructure.gateways.custom_steps.ConnectionPool", pool)
    step = CustomStep("erp", before="allocate", run="http://127.0.0.1/orders", call_timeout=timedelta(minutes=2))
    CustomStepCaller.connect({"erp": step}, ExitStack(), 5)
    assert pool.call_args.kwargs["deadline_s"] == 120


def test_a_remote_host_needs_https():
    step = CustomStep("erp", before="allocate", run="http://erp.example/orders")
    with pytest.raises(Misconfigured, match="custom step 'erp': erp.example is a remote host"):
        CustomStepCaller.connect({"erp": step}, ExitStack(), 5)
