"""The pytest plugin, and the examples of the guides to application tests and business rules."""

import os
import subprocess
import sys
import tomllib

import pytest

from orderwright import Client, Misconfigured
from orderwright.commands import Address, ChangeAddress, ReleaseOrder, ShipParcel
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from tests.kit.docs.page import Page
from tests.kit.program import order_line

RULES = Page("docs/how-to/business-rules.md")
DECLINED_PAYMENT_TEST = """
def test_a_declined_payment_cancels_the_order(orderwright_pipeline):
    orderwright_pipeline.configure_services(hard_decline_share=1)
    orderwright_pipeline.client.submit(ORDER)
    assert await_payment("SHOP-1", timeout=0.1) == ("pending", None)
    orderwright_pipeline.run_until_idle()
    assert orderwright_pipeline.client.get_order("SHOP-1").outcome == "cancelled"
"""


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def orderwright_settings():
    return {"warehouses": [{"id": "NORTH", "countries": ["DE"]}]}


@pytest.fixture
def pipeline(request, orderwright_settings, tmp_path, monkeypatch):
    RULES.write_files(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("DATABASE_URL", "the application's own database")
    monkeypatch.setenv("ORDERWRIGHT_MASTER_KEY", "the developer's own master key, which the fixture ignores")
    return request.getfixturevalue("orderwright_pipeline")


def test_the_guides_tests_pass_in_a_new_project(tmp_path):
    guide = Page("docs/how-to/python-client.md")
    guide.write_files(tmp_path)
    RULES.write_files(tmp_path)
    first, checkout, *_, test, checkout_test, settings = guide.blocks("python")
    application = first[: first.index("client.submit")] + checkout
    tests = application + test + checkout_test + DECLINED_PAYMENT_TEST
    (tmp_path / "test_checkout.py").write_text(tests, encoding="utf-8")
    (tmp_path / "test_with_settings.py").write_text(f"import pytest\n{tests}{settings}", encoding="utf-8")
    result = subprocess.run(
        [sys.executable, "-m", "pytest", "-Werror", f"--basetemp={tmp_path / 'temp'}"],
        cwd=tmp_path,
        env={**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert (result.returncode, "6 passed" in result.stdout) == (0, True), result.stdout + result.stderr


def test_the_applications_client_sees_each_stage_despite_service_errors(pipeline):
    pipeline.configure_services(faults={"unavailable": 0.3})
    with Client.connect() as client:
        client.submit(order_line(1))
        pipeline.run_until_idle()
        assert client.get_order("A-1").fulfillment_status == "backordered"
        pipeline.receive_stock("TEA", 3)
        pipeline.run_until_idle(deliver=False)
        assert (client.get_order("A-1").parcels[0].status, client.get_stock("TEA").available) == ("shipped", 2)
        pipeline.run_until_idle()
        assert [order.outcome for order in client.list_orders(status="closed").items] == ["delivered"]


@pytest.mark.parametrize("orderwright_settings", [{"warehouse_service": "manual"}])
def test_a_manual_warehouse_waits_for_the_ship_command(pipeline):
    pipeline.receive_stock("TEA", 1)
    pipeline.client.submit(order_line(1))
    with pytest.raises(TimeoutError, match="the risk job of order A-1"):
        pipeline.run_until_idle(timeout=0)
    pipeline.run_until_idle()
    assert pipeline.client.get_order("A-1").parcels[0].status == "picking"
    pipeline.client.execute(ShipParcel("A-1"))
    pipeline.run_until_idle()
    assert pipeline.client.get_order("A-1").outcome == "delivered"


@pytest.mark.parametrize("orderwright_settings", [{"payment_service": "stripe"}])
def test_real_services_are_refused(request, orderwright_settings):
    with pytest.raises(Misconfigured, match="remove the setting payment_service"):
        request.getfixturevalue("orderwright_pipeline")


@pytest.mark.parametrize("orderwright_settings", [tomllib.loads(RULES.blocks("toml")[0])])
def test_after_an_address_change_the_example_rule_holds_only_for_a_new_reason(pipeline):
    client = pipeline.client
    client.submit(order_line(1, lines=[{"sku": "KNIFE/8", "quantity": 1, "amount": 500}], tags=["engraving"]))
    pipeline.receive_stock("KNIFE/8", 1, warehouse="BERLIN")
    for number, (country, held) in enumerate([("FR", True), ("FR", False), ("AT", True), ("FR", False)]):
        address = Address(name="Test Customer", street=f"{number} Test Street", city="Test City", country=country)
        client.execute(ChangeAddress("A-1", address=address))
        pipeline.run_until_idle()
        assert client.get_order("A-1").holds == (("BUSINESS_RULE",) if held else ())
        if held:
            client.execute(ReleaseOrder("A-1", name="BUSINESS_RULE"))
            pipeline.run_until_idle()
    pipeline.receive_stock("KNIFE/8", 1, warehouse="LEEDS")
    pipeline.run_until_idle()
    assert [(parcel.warehouse, parcel.status) for parcel in client.get_order("A-1").parcels] == [("LEEDS", "delivered")]
