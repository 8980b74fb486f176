"""Run the HTTP API in a thread."""

from contextlib import contextmanager
from threading import Thread

import urllib3

from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.diagnostics.heartbeat_probes import NullHeartbeat
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.server import Address
from orderwright.entrypoints.web.web_process import build_web_process


class ApiServer:
    """A running server. `token` has every scope."""

    def __init__(self, runtime, port):
        self.url = f"http://127.0.0.1:{port}"
        self.tokens = runtime.api_tokens()
        self.token = self.tokens.create("shop", Scope, actor="test")
        self._pool = urllib3.HTTPConnectionPool("127.0.0.1", port, retries=False, timeout=30)
        runtime.on_close(self._pool.close)

    def send(self, method, path, *, token=None, headers=(), **options):
        defaults = {"Authorization": f"Bearer {token or self.token}", "Content-Type": "application/json"}
        return self._pool.request(method, f"/api/v1{path}", headers=defaults | dict(headers), **options)


@contextmanager
def api_server(database, **settings):
    values = {"database_url": database, "broker_url": "memory://", "api_rate_limit": 100_000, **settings}
    with Runtime(load(values)[0]) as runtime:
        role = build_web_process(runtime, ["api"], Address(), heartbeat=NullHeartbeat())
        thread = Thread(target=role.run, daemon=True)
        thread.start()
        try:
            yield ApiServer(runtime, role.port)
        finally:
            role.stop()
            thread.join(30)
