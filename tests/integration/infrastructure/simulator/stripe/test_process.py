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

from tests.kit.program import Program
from tests.kit.servers.stripe import SECRET_KEY, StripeAccount


def test_server_runs_until_sigterm_and_a_second_one_cannot_use_its_port(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "orderwright", "fake-stripe", "--port"]
    with subprocess.Popen([*command, "0"], cwd=tmp_path, stderr=subprocess.PIPE, text=True) as process:
        try:
            url = process.stderr.readline().split()[-1]
            with urlopen(f"{url}/control", timeout=10) as response:
                assert json.load(response)["fault"] == "none"
            second = Program(tmp_path, {}).call("fake-stripe", "--port", url.rpartition(":")[2])
            assert second.code != 0
            assert "--port" in second.err
        finally:
            process.send_signal(signal.SIGTERM)
        assert process.wait(20) == 0
    assert list(tmp_path.iterdir()) == []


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
