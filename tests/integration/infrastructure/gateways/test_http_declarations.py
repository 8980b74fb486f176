"""An HTTP service declares its checkout tokens and its mode in its health check."""

import json
from contextlib import ExitStack
from threading import Thread
from types import SimpleNamespace

import pytest
from werkzeug import Request, Response
from werkzeug.serving import make_server

from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Misconfigured, Poison, Unavailable
from orderwright.domain.outside import ANOTHER_ORDER, AuthorizePayment, ReadPayments, VoidPayment
from orderwright.domain.values import Money
from orderwright.entrypoints.bootstrap.external_services import Gateway
from tests.kit.payments.storage import Bindings

OFFLINE = {"carrier_service": "manual", "warehouse_service": "manual", "mail_service": "none", "risk_service": "none"}
SIMULATED = "orderwright.infrastructure.gateways.inprocess:StatelessServices"
PAID = {"reference": "payment-1", "currency": "EUR", "captured": 600, "capturable": 0}
VOID = VoidPayment(key="o1:void:1", authorization="payment-1")


@pytest.fixture
def service():
    """A payment service that answers from `bodies`, by path. The body None gives status 503, and a number that status."""
    service = SimpleNamespace(bodies={"/payments/authorizations/tr_1": PAID}, requests=[])

    @Request.application
    def respond(request):
        if request.path != "/healthz":
            service.requests.append(request.full_path)
        body = service.bodies.get(request.path, {"error": "not_found"})
        if isinstance(body, int):
            return Response(status=body)
        status = 503 if body is None else 404 if "error" in body else 200
        return Response(json.dumps(body), status, content_type="application/json")

    with make_server("127.0.0.1", 0, respond, threaded=True) as server, ExitStack() as stack:
        Thread(target=server.serve_forever, args=[0.005], daemon=True).start()
        stack.callback(server.shutdown)

        def router(**values):
            values = OFFLINE | {"payment_service": f"http://127.0.0.1:{server.port}", "sync_payments": True} | values
            return Gateway(load(values, environment={})[0], stack).router(Bindings(), None)

        service.url = f"http://127.0.0.1:{server.port}"
        service.router = router
        yield service


def read(router, *tokens, is_abandoned=False):
    request = ReadPayments(order_id="o1", references=(), tokens=tokens, is_abandoned=is_abandoned)
    return {token: state.reference for token, state in router.read_payments(request).states.items()}


def live_adapter():
    return SimpleNamespace(mode=lambda: "live")


def test_only_declared_tokens_are_read_even_if_the_service_starts_after_the_worker(service):
    service.bodies["/healthz"] = None
    router = service.router()
    with pytest.raises(Unavailable):
        read(router, "tr_1")
    service.bodies["/healthz"] = {"mode": "an invalid one", "checkout_prefixes": ["tr_"]}
    assert read(router, "card_1", "tr_1", "tr_2") == {"tr_1": "payment-1"}
    assert service.requests == [f"/payments/authorizations/{token}?order_id=o1" for token in ("tr_1", "tr_2")]


@pytest.mark.parametrize("status", [204, 302, 400, 403, 404])
def test_a_service_without_the_health_check_declares_nothing_and_is_still_called(service, status):
    service.bodies |= {"/healthz": status, "/payments/voids": {"result": "voided", "reference": "void-1"}}
    router = service.router(carrier_service=SIMULATED)
    assert read(router, "tr_1") == {}
    assert router.call(VOID, inquire_first=False).reference == "void-1"


@pytest.mark.parametrize("status", [401, 500])
def test_a_failing_health_check_delays_only_the_reading_of_unused_tokens(service, status):
    authorized = {"result": "authorized", "reference": "payment-1", "expires_at": "2099-01-01T00:00:00Z"}
    authorized |= {"amount": 600, "currency": "EUR"}
    service.bodies |= {
        "/healthz": status,
        "/payments/authorizations": authorized,
        "/payments/authorizations/payment-1": PAID,
    }
    router = service.router(carrier_service=service.url, warehouse_service=f"{__name__}:SimpleNamespace")

    def authorize(order_id):
        request = AuthorizePayment(
            key=f"{order_id}:auth:1", order_id=order_id, amount=Money(amount=600, currency="EUR"), token="tr_1"
        )
        return router.call(request, inquire_first=False)

    router.checkouts.bindings.bind = {}.setdefault  # the first order keeps a payment
    assert authorize("o1").reference == "payment-1"
    assert authorize("o2").code == ANOTHER_ORDER
    sync = ReadPayments(order_id="o1", references=("payment-1",), tokens=("tr_1",))
    assert list(router.read_payments(sync).states) == ["payment-1"]
    with pytest.raises(Unavailable, match=f"`GET /healthz` with status {status}.*return 200, or 404"):
        read(router, "tr_2", is_abandoned=True)


def test_declared_tokens_require_the_payment_sync(service):
    service.bodies["/healthz"] = {"checkout_prefixes": ["tr_"]}
    with pytest.raises(Misconfigured, match="sync_payments"):
        service.router(sync_payments=False)


def test_staff_must_return_the_money_of_a_cancelled_order_if_the_service_declares_nothing(service):
    router = service.router()
    assert read(router, "tr_1") == {}
    assert read(router, "card_1", is_abandoned=True) == {}
    with pytest.raises(Poison, match="refund or void it at the provider"):
        read(router, "tr_1", is_abandoned=True)
    refund = {"reference": "refund-1", "amount": 600, "status": "succeeded", "ours": False}
    service.bodies["/payments/authorizations/tr_1"] = PAID | {"refunds": [refund]}
    assert read(router, "tr_1", is_abandoned=True) == {}


@pytest.mark.parametrize("payment", [{}, {"payment_service": f"{__name__}:live_adapter"}], ids=["http", "python"])
def test_a_worker_refuses_a_live_custom_service_with_a_simulated_carrier(service, payment):
    service.bodies["/healthz"] = {"mode": "live"}
    with pytest.raises(Misconfigured, match="must not be combined with the live payment service"):
        service.router(carrier_service=SIMULATED, **payment)
    assert service.router(carrier_service=SIMULATED, allow_simulated="carrier", **payment).guards == ()


def test_a_service_that_starts_after_the_worker_gets_no_request_while_it_may_be_live(service):
    service.bodies |= {"/healthz": None, "/payments/voids": {"result": "voided", "reference": "void-1"}}
    router = service.router(carrier_service=SIMULATED)
    with pytest.raises(Unavailable, match="its mode is unknown"):
        router.call(VOID, inquire_first=False)
    service.bodies["/healthz"] = {"mode": "live"}
    with pytest.raises(Unavailable, match="the live payment service"):
        router.call(VOID, inquire_first=False)
    assert service.requests == []
    service.bodies["/healthz"] = {"mode": "test"}
    assert router.call(VOID, inquire_first=False).reference == "void-1"
