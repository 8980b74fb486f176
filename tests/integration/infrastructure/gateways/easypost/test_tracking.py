"""The interval between tracking requests, for each combination of settings."""

from datetime import timedelta

import pytest

from orderwright.application.pipeline.ports.incoming_webhooks import WebhookEvent
from orderwright.domain.outside import TrackParcel
from orderwright.infrastructure.postgres.feature_tables import FeatureTables
from tests.integration.infrastructure.gateways.easypost.label_request import send
from tests.kit.servers.easypost import ago


@pytest.mark.parametrize(
    ("settings", "minutes", "jitter"),
    [
        ({"easypost_webhook_secret": None}, (5, 60, 60), 0.15),
        ({}, (5, 60, 60), 0.15),
        ({"easypost_poll_s": 300}, (5, 5, 60), 0),
    ],
)
def test_polling_slows_unless_the_interval_is_set(account, make_router, settings, minutes, jitter):
    router = make_router(**settings)
    request = TrackParcel(tracking=send(router).tracking)
    [shipment] = account.bought()
    new = router.carrier.track(request)
    shipment["postage_label"]["created_at"] = ago(days=121)
    old = router.carrier.track(request)
    account.scan(shipment, "in_transit")
    scanned = router.carrier.track(request)
    for status, longest in zip((new, old, scanned), minutes, strict=True):
        assert longest * (1 - jitter) <= status.poll_after / timedelta(minutes=1) <= longest


@pytest.mark.parametrize(
    ("service", "hours_ago", "hours"),
    [
        ("easypost", 0, (6, 24)),
        ("easypost", 20, (4, 4)),
        ("easypost", 25, (1, 1)),
        ("stripe", 0, (1, 1)),
    ],
)
def test_polling_is_slow_only_until_a_day_after_the_last_webhook(shop, account, make_router, service, hours_ago, hours):
    tables = FeatureTables(shop.store)
    router = make_router(tables.carrier_shipments)
    request = TrackParcel(tracking=send(router).tracking)
    [shipment] = account.bought()
    shipment["postage_label"]["created_at"] = ago(days=3)
    tables.webhooks.add(WebhookEvent(service=service, id="evt_1", kind="tracker.updated", about=shipment["id"]))
    shop.store.sql(f"UPDATE hints SET received_at = now() - interval '{hours_ago} hours' RETURNING id")
    unscanned = router.carrier.track(request)
    account.scan(shipment, "in_transit")
    scanned = router.carrier.track(request)
    for status, longest in zip((unscanned, scanned), hours, strict=True):
        assert longest * 0.84 <= status.poll_after / timedelta(hours=1) <= longest


def test_webhooks_about_another_installations_labels_do_not_slow_polling(shop, account, make_router):
    tables = FeatureTables(shop.store)
    router = make_router(tables.carrier_shipments)
    request = TrackParcel(tracking=send(router).tracking)
    tables.webhooks.add(WebhookEvent(service="easypost", id="evt_1", kind="tracker.updated", about="shp_other"))
    account.scan(*account.bought(), "in_transit")
    assert router.carrier.track(request).poll_after <= timedelta(hours=1)


def test_labels_that_were_bought_together_are_polled_at_different_times(make_router):
    router = make_router()
    labels = [send(router, key=f"o{number}+1:label:1") for number in range(3)]
    assert len({router.carrier.track(TrackParcel(tracking=label.tracking)).poll_after for label in labels}) == 3
