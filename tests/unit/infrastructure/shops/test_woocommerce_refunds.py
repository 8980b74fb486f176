"""Compare the fake WooCommerce's refund endpoint with the recorded one, and test the requests that the adapter builds."""

import json
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from orderwright.application.connectors.imports.value_parsers import JsonObject
from orderwright.application.connectors.shops.api import RefundLine, RefundRequest
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.domain.errors import OutcomeUnknown
from orderwright.infrastructure.shops.platform import ShopContext
from orderwright.infrastructure.shops.woocommerce.client import Client
from orderwright.infrastructure.shops.woocommerce.refunds import request_body
from tests.kit.servers import woocommerce

RECORDED = Path(woocommerce.__file__).with_name("woocommerce_recordings") / "refund-endpoint.jsonl"


def cents(text):
    return round(float(text or 0) * 100)


def summarize(refunds):
    return [(cents(each["amount"]), each["refunded_payment"], bool(each["meta_data"])) for each in refunds]


def expected(refunds):
    return [(cents(each["amount"]), each["refunded_payment"], each["has_meta_data"]) for each in refunds]


def test_the_fake_answers_each_recorded_refund_request_as_woocommerce_did():
    with closing(woocommerce.FakeWooCommerce()) as fake, ExitStack() as stack:
        client = Client(ShopContext("main", ShopSettings.model_validate(fake.settings()), stack))
        fake.add_product("CUP", price=2490, stock=99)
        fake.add_product("COAT", price=9900, stock=99)
        respond, replies, orders = fake.respond, [], {}
        fake.respond = lambda request: replies.append(respond(request)) or replies[-1]
        for case in map(json.loads, RECORDED.read_text().splitlines()):
            sku = "COAT" if "line_items" in case["body"] else "CUP"
            if case["order"] not in orders:
                orders[case["order"]] = int(fake.checkout({sku: 1}, method=case["method"]))
                fake.ship(orders[case["order"]])
            order = orders[case["order"]]
            line = fake.orders[order]["line_items"][0]["id"]
            items = [item | {"id": line} for item in case["body"].get("line_items", [])]
            available = fake.available(sku)
            fake.gateway = lambda case=case: case["gateway"]
            if case["status"] == 201:
                client.post(f"/orders/{order}/refunds", case["body"] | {"line_items": items})
            else:
                with pytest.raises(OutcomeUnknown, match=case.get("code")):
                    client.post(f"/orders/{order}/refunds", case["body"] | {"line_items": items})
            assert (replies[-1][0] or "no reply") == case["status"], case
            assert summarize(fake.refunds[order]) == expected(case.get("refunds_during_call", case["refunds_after"]))
            fake.finish_delayed()
            assert summarize(fake.refunds[order]) == expected(case["refunds_after"]), case
            assert fake.ledger[order] == list(map(cents, case["gateway_paid"])), case
            assert fake.orders[order]["status"] == case["order_status"], case
            assert fake.available(sku) - available == len(case["restocked"]), case


def test_a_request_refunds_the_tax_of_the_line_if_its_rate_is_rounded_differently():
    line = {"id": 1, "total": "44.93", "total_tax": "8.98", "taxes": [{"id": 1, "total": "8.99"}]}
    request = RefundRequest(number=1, amount=5391, lines={"1": RefundLine(1, 5391)}, shipping=0)
    [item] = request_body(JsonObject({"id": 7, "line_items": [line]}), "EUR", request)["line_items"]
    assert (item["refund_total"], item["refund_tax"]) == (44.93, [{"id": 1, "refund_total": 8.98}])


def test_a_request_states_each_tax_and_puts_the_rest_on_the_fees():
    taxes = [{"id": 1, "total": "0.995"}, {"id": 2, "total": "1.985"}, {"id": 3, "total": ""}]
    order = {
        "id": 7,
        "line_items": [{"id": 1, "total": "19.90", "total_tax": "2.98", "taxes": taxes}],
        "shipping_lines": [{"id": 2, "total": "5.00", "total_tax": "0.00", "taxes": []}],
        "fee_lines": [
            {"id": number, "total": total, "total_tax": "0"} for number, total in ((3, "-1.00"), (4, "2.00"))
        ],
    }
    request = RefundRequest(number=2, amount=1844, lines={"1": RefundLine(1, 1144)}, shipping=500)
    body = request_body(JsonObject(order), "CAD", request)
    refund_tax = [{"id": 1, "refund_total": 0.5}, {"id": 2, "refund_total": 0.99}]
    assert (body["amount"], body["reason"]) == ("18.44", "Orderwright 7-2")
    assert body["line_items"] == [
        {"id": 1, "quantity": 1, "refund_total": 9.95, "refund_tax": refund_tax},
        {"id": 2, "refund_total": 5.0, "refund_tax": []},
        {"id": 4, "refund_total": 2.0, "refund_tax": []},
    ]
