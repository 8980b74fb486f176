"""The customer's page on the dashboard's port. `system/docs/test_hosting_platform.py` tests the routing."""

from contextlib import ExitStack, closing
from http.client import HTTPConnection
from threading import Event, Thread

import pytest
from werkzeug import Request, Response

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.diagnostics.heartbeat_probes import NullHeartbeat
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web import server, shared_port
from orderwright.entrypoints.web.web_process import Mount, WebProcess


def page(customer_url="https://shop.example/track", **settings):
    with Runtime(Settings(customer_url=customer_url, customer_link_keys="k" * 32, **settings)) as runtime:
        return shared_port.SharedPortPage(runtime)


@pytest.mark.parametrize(
    ("name", "value"), [("customer_url", "https://shop.example/orders"), ("web_user_header", "X-User")]
)
def test_settings_that_would_hide_or_expose_the_dashboard_are_refused(name, value):
    with pytest.raises(Misconfigured, match=name):
        page(**{name: value})


def test_an_overloaded_page_affects_neither_the_api_nor_the_readiness(monkeypatch):
    released = Event()

    @Request.application
    def blocked_page(_request):
        released.wait(60)
        return Response("page")

    monkeypatch.setattr(shared_port, "CustomerApplication", lambda _runtime: blocked_page)
    for timeout in ("STALL_TIMEOUT_S", "QUEUE_TIMEOUT_S"):  # only the queue limit may refuse a request
        monkeypatch.setattr(server, timeout, 600)
    mounts = [Mount("/api", Response("ok"))]
    process = WebProcess(mounts, server.Address(), grace_s=5, heartbeat=NullHeartbeat(), customer_page=page())
    thread = Thread(target=process.run)
    thread.start()
    with ExitStack() as stack:
        stack.callback(thread.join)
        stack.callback(process.stop)
        stack.callback(released.set)

        def send(path):
            connection = stack.enter_context(closing(HTTPConnection("127.0.0.1", process.port, timeout=30)))
            connection.request("GET", path)
            return connection

        visitors = [send("/track/link") for _ in range(server.MAX_CONNECTIONS + 1)]
        with visitors[-1].getresponse() as refused:
            assert refused.status == 503
        assert [send(path).getresponse().status for path in ("/api/v1", "/healthz/web")] == [200, 200]
        released.set()
        assert visitors[0].getresponse().status == 200
