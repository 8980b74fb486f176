"""The fake Stripe server's process lifecycle and its handling of invalid requests."""

import json
import signal
import subprocess
import sys
from base64 import b64encode
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from tests.kit.paths import ROOT
from tests.kit.servers.stripe import SECRET_KEY, StripeAccount
from tests.kit.waiting import await_that


def test_server_runs_until_sigterm(tmp_path: Path) -> None:
    port_file = tmp_path / "port"
    command = [sys.executable, "-m", "orderwright.infrastructure.simulator.stripe", f"--port-file={port_file}"]
    with subprocess.Popen(command, cwd=ROOT, stderr=subprocess.DEVNULL) as process:
        await_that(lambda: port_file.exists() or process.poll() is not None)
        url = f"http://127.0.0.1:{int(port_file.read_text(encoding='ascii'))}/control"
        with urlopen(url, timeout=10) as response:
            assert json.load(response)["fault"] == "none"
        process.send_signal(signal.SIGTERM)
        assert process.wait(20) == 0


@pytest.mark.parametrize(
    ("path", "body", "status"),
    [
        ("/v1/payment_intents", b"amount=much&currency=eur", 400),
        ("/v1/payment_intents", b"\xff\xfe[[]]=&a=1&a[b]=2", 400),
        ("/v1/payment_intents/pi_nobody/capture", b"", 404),
        ("/v1/planets", b"", 404),
        ("/control", b"{", 400),
        ("/control", b"[]", 400),
        ("/control", b'{"fault": "unheard_of"}', 400),
        ("/nowhere", b"", 404),
        ("/customers/cs_nobody", b"", 404),
    ],
)
def test_invalid_request_is_rejected(stripe_account: StripeAccount, path: str, body: bytes, status: int) -> None:
    request = Request(stripe_account.url + path, body, {"authorization": f"Bearer {SECRET_KEY}"})
    with pytest.raises(HTTPError) as caught:
        urlopen(request, timeout=10)
    with caught.value as error:
        assert error.status == status
        assert json.load(error)["error"]["message"]


def test_basic_authentication_takes_the_key_as_user_name(stripe_account):
    def get(credentials):
        headers = {"authorization": f"Basic {credentials}"}
        return urlopen(Request(f"{stripe_account.url}/v1/payment_intents", headers=headers), timeout=10)

    with get(b64encode(b"sk_test_x:").decode()) as response:
        assert response.status == 200
    for credentials in (b64encode(b"wrong:").decode(), "not base64"):
        with pytest.raises(HTTPError, match="401") as rejected:
            get(credentials)
        rejected.value.close()
