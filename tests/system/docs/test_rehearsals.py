"""Rehearsals on the fake services: the settings for going live, and the simulator's option for a manual warehouse."""

import shlex
from contextlib import closing

import pytest

from orderwright.domain.outside import TrackParcel
from tests.kit.contracts.gateways import label
from tests.kit.docs.page import Page
from tests.kit.program import Program
from tests.kit.servers.http_gateways import http_gateways
from tests.kit.servers.ports import reserve_port
from tests.kit.terminal import answer_prompts, orderwright_command
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

GUIDE = Page("docs/how-to/rehearse-without-accounts.md")
REHEARSAL = shlex.split(GUIDE.span("orderwright simulator"))[-2:]


def test_init_accepts_the_fakes_and_doctor_reaches_them(tmp_path, database, stripe_account):
    port = str(reserve_port())
    simulator = shlex.split(GUIDE.span("orderwright simulator").replace("12112", port))[1:]
    answers = [
        ("database_url", database),
        ("payment_service", ""),
        ("stripe_secret_key", GUIDE.span("sk_test_fake")),
        ("warehouse_service", ""),
        ("carrier_service", GUIDE.span("http://127.0.0.1:12112").replace("12112", port)),
        ("risk_service", ""),
        ("mail_service", "none"),
        ("alert_mail", ""),
        ("customer_url", ""),
        ("time_zone", ""),
        *{"name": "Shop", "street": "1 Test St", "city": "Boston", "region": "MA", "postal_code": "02110"}.items(),
        ("country", "US"),
        ("phone", ""),
    ]
    program = Program(tmp_path, {})
    with program.running(*simulator, "--port-file", "port"):
        await_that((tmp_path / "port").exists, within_s=30)
        answer_prompts(orderwright_command("init"), answers, cwd=tmp_path)
        with (tmp_path / "orderwright.toml").open("a") as settings:
            settings.write(f'stripe_url = "{stripe_account.url}"\n')
        findings = {finding["check"]: finding for finding in program.call("doctor", "--json").json()}
    assert findings["simulated services"]["why"] == "payment, carrier"
    assert [findings[f"{name} service"]["state"] for name in ("payment", "carrier")] == ["ok", "ok"]


@pytest.mark.parametrize(("options", "status"), [([], "delivered"), (REHEARSAL, "in_transit")])
def test_the_carrier_delivers_an_unshipped_parcel_only_without_the_option(tmp_path, options, status):
    port_file = tmp_path / "port"
    program = Program(tmp_path, {"ORDERWRIGHT_WAREHOUSE_SERVICE": "manual"})
    with program.running("simulator", "--port-file", str(port_file), *options):
        await_that(port_file.exists, within_s=30)
        url = f"http://127.0.0.1:{int(port_file.read_text())}"
        with closing(http_gateways(url, threads=0, deadline_s=10)) as gateways:
            parcel = TrackParcel(tracking=gateways.carrier.buy_label(label("o1")).tracking)
            gateways.carrier.track(parcel)  # without the option, the first lookup counts as the handover
            assert gateways.carrier.track(parcel).status == status
