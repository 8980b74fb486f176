"""An HTTP mail service gets a parcel's carrier and tracking link, and sends one email however often it is asked."""

import json
from contextlib import closing

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.back_office.customer_page.links import CustomerLinks
from orderwright.application.back_office.orders.emails import order_emails
from orderwright.domain.errors import OutcomeUnknown
from orderwright.domain.process import Policy
from orderwright.infrastructure.gateways.tracking_links import TrackingLinks
from tests.kit.shop.shop import Shop

LINKS = CustomerLinks(base_url="https://orders.shop.example", keys=("k" * 32,))


@pytest.fixture
def shop():
    with closing(Shop.with_backups(Policy(sender="person"))) as shop:
        shop.fill(cup=1)
        shop.order({"sku": "cup", "quantity": 1, "amount": 2480})
        yield shop


def ship(shop):
    shop.do(c.ShipParcel("o1", tracking="1Z999", carrier="ups"))


def test_the_service_gets_the_carrier_and_the_tracking_link(shop):
    ship(shop)
    [row] = shop.ledger("mails")
    url = TrackingLinks().url_for("UPS", "1Z999")
    assert json.loads(row["facts"]) == {"tracking": "1Z999", "carrier": "UPS", "tracking_url": url}


@pytest.mark.parametrize("links", [None, LINKS], ids=["without the customer's page", "with it"])
@pytest.mark.parametrize(("refused_share", "status", "count"), [(0.0, "sent", 1), (1.0, "not_sent", 0)])
def test_a_retry_gets_the_lost_response_to_a_request_without_the_carrier(shop, links, refused_share, status, count):
    """Release 0.11.0 sent every request in that form, so this is also a retry across the upgrade."""
    notifier = shop.router.mail
    notify = notifier.notify

    def lose_first_response(request):
        notifier.notify = notify
        notify(replace(request, facts=tuple(fact for fact in request.facts if fact[0] != "carrier")))
        shop.world.services.behave(refused_mail_share=0.0)
        raise OutcomeUnknown("the response was lost")

    shop.use(shop.router, links)
    shop.world.services.behave(refused_mail_share=refused_share)
    notifier.notify = lose_first_response
    ship(shop)
    shop.advance(minutes=10)
    assert shop.dead_letters() == {}
    assert [email.status for email in order_emails(shop.view("o1"))] == [status]
    assert ["tracking_url" in row["facts"] for row in shop.ledger("mails")] == [False] * count
