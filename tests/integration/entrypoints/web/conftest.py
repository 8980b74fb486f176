"""Fixtures that run the web server in a thread, with a real database, a real port and a fake Stripe."""

from collections.abc import Iterator

import pytest
from pydantic import SecretStr

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.diagnostics.heartbeat_probes import NullHeartbeat
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.server import Address
from orderwright.entrypoints.web.web_process import build_web_process
from tests.kit.servers.stripe import SECRET_KEY, StripeAccount
from tests.kit.web.web_process import CURRENT_SECRET, OLD_SECRET, TOKEN, Web


@pytest.fixture
def web(database: str, stripe_account: StripeAccount) -> Iterator[Web]:
    settings = Settings(
        database_url=SecretStr(database),
        broker_url=SecretStr("memory://"),
        payment_service="stripe",
        stripe_secret_key=SecretStr(SECRET_KEY),
        stripe_url=stripe_account.url,
        stripe_webhook_secret=SecretStr(f"{OLD_SECRET} {CURRENT_SECRET}"),
        service_token=SecretStr(TOKEN),
        grace_s=5,
    )
    with Runtime(settings) as runtime:
        web = Web(build_web_process(runtime, ["webhooks"], Address(), heartbeat=NullHeartbeat()), runtime)
        yield web
        web.stop()
        assert web.drained == [True]
