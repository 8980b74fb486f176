"""The simulator option that the backup guide gives for rehearsing a restore with a manual warehouse."""

import shlex
from contextlib import closing

import pytest

from orderwright.domain.outside import TrackParcel
from tests.kit.contracts.gateways import label
from tests.kit.docs.page import Page
from tests.kit.program import Program
from tests.kit.servers.http_gateways import http_gateways
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

REHEARSAL = shlex.split(Page("docs/operations/backup.md").span("--behaviour"))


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
