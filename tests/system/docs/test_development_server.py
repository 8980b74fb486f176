"""Run the guides to the HTTP API, outgoing webhooks and the dashboard against one `orderwright dev`."""

import json
import re
import shlex
import shutil
import signal
from contextlib import closing
from types import SimpleNamespace
from unittest import mock
from urllib.request import Request, urlopen

import pytest

from tests.kit.docs.command_runner import command_runner
from tests.kit.docs.page import Page, run_script
from tests.kit.program import Program, order_line
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

API, WEBHOOKS, DASHBOARD, WAREHOUSE = (
    Page(f"docs/how-to/{name}.md") for name in ("http-api", "outgoing-webhooks", "dashboard", "warehouse")
)
USER_HEADER = "X-Forwarded-User"


@pytest.fixture(scope="module")
def dev(tmp_path_factory, module_database):
    """Start `dev` as the warehouse guide does. It includes the guides' `web` and `webhook-sender` processes."""
    directory, port = tmp_path_factory.mktemp("dev"), reserve_port()
    setting, _program, *arguments = shlex.split(WAREHOUSE.blocks("sh")[0])
    environment = dict([setting.split("=")], DATABASE_URL=module_database, ORDERWRIGHT_WEB_USER_HEADER=USER_HEADER)
    program = Program(directory, environment)
    with program.running(*arguments, f"--port={port}", "--workers=1") as process:
        try:
            process.await_output("Press Ctrl-C to stop")
            process.await_output(f"API reference: http://127.0.0.1:{port}/api/v1/docs")
            with command_runner(directory, module_database) as shell:
                shell.run("orderwright stock receive MAIN TEA 100 --delivery D-1")
                await_that(lambda: responds(f"http://127.0.0.1:{port}/healthz"), within_s=60)
                yield SimpleNamespace(shell=shell, program=program, port=port, database=module_database)
        finally:
            assert process.stop(signal.SIGINT).code == 0


def responds(url):
    try:
        urlopen(url, timeout=10).close()
    except OSError:
        return False
    return True


@pytest.mark.skipif(not shutil.which("curl"), reason="curl is not installed")
def test_the_first_api_requests_submit_read_and_cancel_an_order(dev):
    script = API.blocks("sh")[0].replace("8080", str(dev.port)).replace("curl -sS", r"curl -sS --fail -w '\n'")
    output = run_script(script, dev.program.folder, DATABASE_URL=dev.database).stdout
    submitted, order, cancelled = map(json.loads, output.splitlines())
    assert (submitted["status"], order["order_id"], cancelled["status"]) == ("accepted", "#2026/7", "applied")


def test_the_documented_users_can_sign_in_and_are_in_the_audit_log(dev):
    with_password, single_sign_on = (shlex.split(block)[1:] for block in DASHBOARD.blocks(""))
    assert dev.program.call(*with_password, stdin=b"a long test password\n").code == 0
    assert dev.program.call(*single_sign_on).code == 0
    for user in (with_password[2], single_sign_on[2]):
        with urlopen(Request(f"http://127.0.0.1:{dev.port}/", headers={USER_HEADER: user}), timeout=30) as response:
            assert (response.url.endswith("/attention"), user in response.read().decode()) == (True, True), response.url
    assert single_sign_on[2] in dev.shell.run(*DASHBOARD.shell_blocks_under("Audit log"))


def test_an_endpoint_is_added_resent_to_changed_and_removed(dev):
    shell = dev.shell
    add_and_test, inspect_and_resend = WEBHOOKS.blocks("sh")
    add, test, _sender = add_and_test.splitlines()

    def ship(order_id):
        (dev.program.folder / "order.json").write_bytes(order_line(0, order_id=order_id))
        shell.run("orderwright submit order.json")
        await_that(lambda: shell.call("parcels", "shipped", order_id)[0] == 0, interval_s=0.2)

    def change(start):
        command = WEBHOOKS.span(start).replace("ID", "1").replace("URL", f"{receiver.url}/new")
        return shell.run(f"orderwright {command.replace('TYPE', 'parcel.shipped')}")

    with closing(WebhookReceiver().listen()) as receiver:
        [receiver.secret] = re.findall(r"whsec_\S+", shell.run(re.sub(r"https://\S+", receiver.url, add)))
        shell.run(test)
        ship("#1001")
        await_that(lambda: "order.closed" in receiver.types("#1001"))
        await_that(lambda: not shell.json("webhooks", "deliveries", "--state", "pending"), interval_s=0.2)
        first, second, *_ = shell.json("webhooks", "deliveries", "--order", "#1001")
        sent = len(receiver.accepted)
        assert "#1001" in shell.run(inspect_and_resend.replace("17 18", f"{first['id']} {second['id']}"))
        await_that(lambda: len(receiver.accepted) == sent + 2)

        change("webhooks disable")
        change("webhooks update")
        [secret] = re.findall(r"whsec_\S+", change("webhooks rotate-secret"))
        ship("#1002")
        change("webhooks enable")
        await_that(lambda: "parcel.shipped" in receiver.types("#1002"))  # verified with the previous secret

        def signed_with_both_secrets():
            """The sender reloads its endpoints once a second, so resend until it has the new secret."""
            for body, headers in list(receiver.accepted):
                signatures = {name.lower(): value for name, value in headers.items()}["webhook-signature"]
                if re.search(rb"parcel.shipped.*#1002", body) and len(signatures.split()) == 2:
                    return body, headers
            if not shell.json("webhooks", "deliveries", "--state", "pending"):
                deliveries = shell.json("webhooks", "deliveries", "--order", "#1002")
                shell.run(inspect_and_resend.replace("17 18", " ".join(str(each["id"]) for each in deliveries)))
            return None

        await_that(signed_with_both_secrets, interval_s=0.2)
        body, headers = signed_with_both_secrets()
        change("webhooks remove")
    assert shell.json("webhooks", "list") == []

    names = {"csrf_exempt": lambda view: view, "HttpResponse": dict, "Order": mock.Mock()}
    exec(*WEBHOOKS.blocks("python"), names := {**names, "settings": SimpleNamespace(ORDERWRIGHT_WEBHOOK_SECRET=secret)})
    assert names["orderwright_webhook"](SimpleNamespace(body=body + b" ", headers=headers)) == {"status": 400}
    assert names["orderwright_webhook"](SimpleNamespace(body=body, headers=headers)) == {"status": 204}
    tracking = json.loads(body)["data"]["tracking_number"]
    assert (
        names["Order"].objects.mock_calls
        == mock.call.filter(number="#1002").update(tracking_number=tracking).call_list()
    )
