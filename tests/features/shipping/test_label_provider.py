"""A shop whose warehouses all buy their labels needs no label provider."""

from contextlib import ExitStack

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.infrastructure.gateways.adapter_selection import AdapterContext, Services
from orderwright.infrastructure.gateways.missing_settings import missing_settings
from tests.kit.shop.warehouses import LOGISTICS, SUPPLIER

OTHER_SERVICES = {"payment_service": "none", "mail_service": "none", "risk_service": "none"}


@pytest.mark.parametrize(("warehouses", "missing"), [([SUPPLIER], []), ([SUPPLIER, LOGISTICS], ["carrier_service"])])
def test_a_carrier_is_required_only_if_a_warehouse_needs_labels(warehouses, missing):
    settings, _ = load({"warehouses": warehouses, **OTHER_SERVICES}, environment={})
    assert [setting.name for setting in missing_settings(settings)] == missing
    if not missing:
        assert Services(AdapterContext(settings, ExitStack())).carrier()


@pytest.mark.parametrize("chosen", [{"carrier_service": "easypost"}, {"gateway_url": "https://services.example"}])
def test_a_chosen_carrier_stays_for_return_labels(chosen):
    settings, _ = load({"warehouses": [SUPPLIER], **chosen}, environment={})
    assert settings.carrier_service == chosen.get("carrier_service", "")
