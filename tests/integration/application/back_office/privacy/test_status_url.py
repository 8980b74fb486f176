"""The API treats the link to the customer's page as personal data."""

from orderwright import Client
from orderwright.application.back_office.customer_page.links import CustomerLinks
from orderwright.domain.id_encoding import encode_id

LINKS = CustomerLinks(base_url="https://orders.shop.example", keys=("k" * 32,))


def test_the_status_url_is_returned_only_with_personal_data_and_not_after_erasure(site, monkeypatch):
    site.deliver(site.order("#1/2", customer_id="c1"))
    monkeypatch.setenv("ORDERWRIGHT_CUSTOMER_URL", LINKS.base_url)
    monkeypatch.setenv("ORDERWRIGHT_CUSTOMER_LINK_KEYS", *LINKS.keys)
    with Client.connect() as client:
        order, [placed] = client.get_order("#1/2", personal_data=True), client.events(types=["OrderPlaced"])
        assert order.status_url == LINKS.url(encode_id("#1/2"), placed.event.person.owner)
        assert order.status_url not in repr(order)
        assert client.get_order("#1/2").status_url is None
    site.erase("c1")
    with Client.connect() as client:
        assert client.get_order("#1/2", personal_data=True).status_url is None
