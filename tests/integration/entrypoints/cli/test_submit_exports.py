"""Test submitting order exports from shop platforms through the CLI, on a real database."""

import json
from contextlib import suppress
from importlib.resources import files

import pytest

from orderwright import Client, NotFound, Refused
from orderwright.application.pipeline.intake.accept import Intake
from orderwright.commands import FlagShopChange, ShopChange
from orderwright.imports import from_shopify
from tests.integration.entrypoints.cli.shop_operator import operator as cli  # noqa: F401 - a fixture
from tests.kit.corpus import VALID_ORDER
from tests.kit.imports.exports import SAMPLES, sample_rows, shopify_order, shopify_rows, woocommerce_order, write_rows


@pytest.fixture
def operator(cli, monkeypatch):  # noqa: F811
    monkeypatch.setattr("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 60)
    monkeypatch.setattr("orderwright.entrypoints.cli.submit.tune_gc", lambda: None)
    cli.shop.receive("SC-LAV%2FL")
    cli.shop.receive("PO%20DAWN%205070")
    return cli


@pytest.fixture
def submit(operator, tmp_path):
    def run(content, options="", code=0):
        path = tmp_path / "export"
        if isinstance(content, dict):
            path.write_text(json.dumps(content))
        else:
            write_rows(path, content)
        counts = json.loads(operator.run(f"submit {path} --json {options}", code).stdout)
        return {name: count for name, count in counts.items() if count and name != "read"}

    return run


def shipments(operator):
    operator.work()
    return json.loads(operator.run("report shipments --json --from 2000-01-01 --to 2090-01-01").stdout)


@pytest.mark.parametrize("arguments", ["a.csv", "a.XLSX --dry-run", "a.json --from shopify", "a --from woocommerce"])
def test_an_export_of_zero_bytes_is_an_error(operator, tmp_path, arguments):
    (tmp_path / arguments.split()[0]).touch()
    assert "the export is empty" in operator.run(f"submit {tmp_path}/{arguments}", 1).stderr


def test_empty_json_lines_succeed_with_a_warning(operator, tmp_path):
    (tmp_path / "orders.jsonl").touch()
    assert "the input contains no orders" in operator.run(f"submit {tmp_path}/orders.jsonl").stderr


def test_csv_and_json_are_one_order(operator, submit):
    assert submit(shopify_rows(), "--dry-run")["totals"] == {"GBP": 4995}
    assert submit(shopify_rows({"Id": "6.79848E+12"})) == {"accepted": 1}
    assert submit(shopify_order()) == {"already_known": 1}
    assert operator.items() == []


def test_a_cancellation_holds_the_order_and_is_listed_once(operator, submit):
    submit(shopify_rows())
    assert submit(shopify_order(cancelled_at="2026-01-01")) == {"skipped": {"cancelled": 1}, "flagged": 1}
    assert submit(shopify_rows({"Cancelled at": "2026-01-01"})) == {"skipped": {"cancelled": 1}}
    assert shipments(operator) == []
    [item] = operator.items()
    assert item.problem == "The order was cancelled in the shop"
    operator.run(item.command)
    operator.work()
    assert [item.kind for item in operator.items()] == ["money_owed"]


CANCELLED = shopify_rows({"Cancelled at": "2026-01-01", "Financial Status": "refunded"})


@pytest.mark.parametrize(
    ("newer", "older", "change"),
    [
        (CANCELLED, shopify_rows(), "cancelled"),
        (shopify_order(financial_status="refunded"), [row | {"Name": "1051"} for row in shopify_rows()], "refunded"),
        (shopify_rows({"Fulfillment Status": "fulfilled"}), shopify_order(), "fulfilled"),
        (shopify_order(financial_status="partially_refunded"), shopify_order(), "partially refunded"),
        (woocommerce_order(status="completed"), woocommerce_order(), "fulfilled"),
    ],
)
def test_an_older_export_holds_an_order_that_a_newer_one_skipped(operator, submit, newer, older, change):
    assert list(submit(newer)) == ["skipped"]
    assert submit(older, "--sku-from-name") == {"accepted": 1, "flagged": 1}
    assert submit(older, "--sku-from-name") == {"already_known": 1}
    assert shipments(operator) == []
    assert [item.problem for item in operator.items()] == [f"The order was {change} in the shop"]


def test_an_older_amazon_report_holds_a_cancelled_order(operator, tmp_path):
    row = sample_rows("amazon.txt")[0]
    for is_cancelled, flagged in (("true", 0), ("false", 1)):
        path = write_rows(tmp_path / "report", [row | {"is-buyer-requested-cancellation": is_cancelled}], "utf-8", "\t")
        assert json.loads(operator.run(f"submit {path} --json").stdout)["flagged"] == flagged


def test_the_hold_is_stored_with_the_order_and_survives_a_replay_and_another_prefix(operator, submit, monkeypatch):
    submit(CANCELLED)
    operator.run("replay")
    monkeypatch.setattr(Intake, "_wake_workers", lambda *_: operator.work())
    assert submit(shopify_rows(), "--id-prefix uk-") == {"accepted": 1, "flagged": 1}
    assert shipments(operator) == []
    operator.run("orders release 'uk-#1051'")
    assert shipments(operator)


def test_an_order_is_held_if_a_concurrent_import_skips_it(operator, submit, monkeypatch):
    accept = Intake.accept

    def accept_after_other_import(*arguments):
        monkeypatch.setattr(Intake, "accept", accept)
        submit(CANCELLED)
        return accept(*arguments)

    monkeypatch.setattr(Intake, "accept", accept_after_other_import)
    submit(shopify_rows())
    assert shipments(operator) == []


@pytest.mark.parametrize(
    ("skipped", "options"),
    [
        (CANCELLED, "--dry-run"),
        (shopify_rows({"Financial Status": "pending"}), ""),
        (shopify_rows({"Cancelled at": "2026-01-01", "Created at": "2025-02-03 04:05:06 +0000"}), "--id-prefix de-"),
    ],
    ids=["a dry run", "an unpaid order", "another shop's order"],
)
def test_other_skipped_orders_hold_nothing(submit, skipped, options):
    submit(skipped, options)
    assert submit(shopify_rows()) == {"accepted": 1}


def test_a_cash_on_delivery_order_is_held_if_a_later_export_shows_it_as_paid(operator, submit):
    unpaid = shopify_rows({"Financial Status": "pending", "Payment Method": "Cash on Delivery (COD)"})
    assert submit(unpaid, "--include-unpaid") == {"accepted": 1}
    assert submit(unpaid, "--include-unpaid") == {"already_known": 1}
    assert submit(shopify_rows()) == {"already_known": 1, "flagged": 1}
    assert shipments(operator) == []


def test_a_cancelled_cash_on_delivery_order_is_owed_only_once_an_export_shows_it_as_paid(operator, submit):
    unpaid = shopify_rows({"Financial Status": "pending", "Payment Method": "Cash on Delivery (COD)"})
    submit(unpaid, "--include-unpaid")
    operator.run("orders cancel '#1051' --reason customer")
    operator.work()
    assert submit(unpaid, "--include-unpaid") == {"already_known": 1}
    assert operator.items() == []
    assert submit(shopify_rows()) == {"already_known": 1, "flagged": 1}
    assert [item.kind for item in operator.items()] == ["money_owed"]


def test_each_change_is_flagged_once(operator, submit):
    submit(shopify_rows())
    assert submit(shopify_rows({"Shipping City": "York"}), code=1) == {"differing": 1, "flagged": 1}
    assert submit(shopify_rows({"Shipping City": "York"}), code=1) == {"differing": 1}
    assert submit(shopify_rows({"Lineitem sku": "OTHER"}), code=1) == {"differing": 1, "flagged": 1}
    assert submit(shopify_rows({"Total": "20.00"}), code=1) == {"refused": 1, "flagged": 1}
    assert submit(shopify_rows({"Fulfillment Status": "fulfilled"}))["flagged"] == 1
    for item in operator.items():
        operator.run(f"attention dismiss '#1051' {item.key} --reason checked")
    assert [item.kind for item in operator.items()] == ["hold"]


def test_a_shipped_order_is_reported_with_the_shops_ids_and_flagged_only_if_cancelled(operator, submit):
    submit(shopify_order(), "--id-prefix uk-")
    rows = [(r["order_id"], r["shop_order_id"], r["line_id"]) for r in shipments(operator) if r["tracking_number"]]
    assert rows == [("uk-#1051", "6798481555755", "12"), ("uk-#1051", "6798481555755", "11")]
    assert "flagged" not in submit(shopify_order(fulfillment_status="fulfilled"), "--id-prefix uk-")
    submit(shopify_order(cancelled_at="2026-01-01"), "--id-prefix uk-")
    assert "Goods have shipped" in operator.items()[0].action


@pytest.mark.parametrize("status", ["refunded", "partially_refunded"])
def test_a_refund_after_shipment_is_not_listed_but_settlement_requires_a_decision(operator, submit, status):
    submit(shopify_order())
    assert shipments(operator)
    for _ in range(2):
        assert "flagged" not in submit(shopify_rows({"Financial Status": status, "Fulfillment Status": "fulfilled"}))
    assert operator.items() == []
    assert operator.shop.event_types("%231051").count("ShopChangeDetected") == 1
    operator.run("returns create '#1051' --all")
    receive = "returns receive '#1051' 1 --write-off --exchange"
    refusal = operator.run(receive, 3).stderr
    assert "refunded in the shop" in refusal
    assert "--earlier-refunds: " in refusal
    operator.run(f"{receive} --earlier-refunds ignore")


def refunded_shopify_rows(*amounts):
    return shopify_rows({"Financial Status": "partially_refunded", "Refunded Amount": f"{sum(amounts):.2f}"})


def refunded_shopify_order(*amounts):
    return shopify_order(financial_status="partially_refunded", refunds=[{"id": amount} for amount in amounts])


def refunded_woocommerce_order(*amounts):
    return woocommerce_order(refunds=[{"id": amount, "total": f"-{amount}.00"} for amount in amounts])


@pytest.mark.parametrize(
    ("paid", "refunded"),
    [
        (shopify_rows, refunded_shopify_rows),
        (shopify_order, refunded_shopify_order),
        (woocommerce_order, refunded_woocommerce_order),
    ],
)
def test_a_second_partial_refund_holds_the_order_again(operator, submit, paid, refunded):
    submit(paid(), "--sku-from-name")
    assert submit(refunded(5))["flagged"] == 1
    [item] = [item for item in operator.items() if item.kind == "shop_change"]
    operator.run(f"orders release '{item.order_id}'")
    assert "flagged" not in submit(refunded(5))
    assert submit(refunded(5, 10))["flagged"] == 1
    assert "flagged" not in submit(refunded(5))
    assert shipments(operator) == []
    assert "shop_change" in [item.kind for item in operator.items()]


def test_a_refunded_amount_that_a_spreadsheet_has_reformatted_is_no_further_refund(submit):
    submit(shopify_rows())
    amounts = ["5.00", "5", "5,0", "50", "50.50", "50,5"]
    reports = [submit(shopify_rows({"Refunded Amount": amount})) for amount in amounts]
    assert ["flagged" in report for report in reports] == [True, False, False, True, True, False]


def test_a_refund_after_shipment_holds_the_replacement(operator, submit):
    submit(shopify_order())
    shipped = shipments(operator)
    operator.run("parcels reship '#1051' --problem damaged")
    assert submit(shopify_order(financial_status="partially_refunded", fulfillment_status="fulfilled"))["flagged"] == 1
    assert len(shipments(operator)) == len(shipped)
    [item] = operator.items()
    assert "check the original order #1051" in item.problem
    assert item.command == "orderwright orders show '#1051'"
    [release] = [action for action in item.actions if action.when == "unrelated_refund"]
    operator.run(release.command)
    assert len(shipments(operator)) > len(shipped)


def test_another_shops_order_needs_a_prefix(submit):
    submit(shopify_rows())
    assert submit(shopify_order(id=77), code=1) == {"refused": 1}
    assert "flagged" not in submit(shopify_order(id=77, cancelled_at="2026-01-01"))
    assert submit(shopify_order(id=77), "--id-prefix b-") == {"accepted": 1}


@pytest.mark.parametrize(("first", "second"), [("", "b-"), ("a-", ""), ("a-", "b-")])
def test_an_order_keeps_its_id_if_the_prefix_changes(operator, submit, first, second):
    submit(shopify_rows(), f"--id-prefix={first}")
    option = f"--id-prefix={second}"
    new = [row | {"Name": "#1052"} for row in shopify_rows({"Id": "78"})]
    assert submit(shopify_rows() + new, option) == {"already_known": 1, "accepted": 1}
    assert submit(shopify_rows({"Shipping City": "York"}), option, code=1) == {"differing": 1, "flagged": 1}
    assert submit(shopify_rows({"Cancelled at": "2026-01-01"}), option)["flagged"] == 1
    assert {row["order_id"] for row in shipments(operator)} == {f"{second}#1052"}


def test_mappings_with_different_shop_names_keep_identical_orders_apart(submit, tmp_path):
    template = (files("orderwright.application.connectors.imports") / "mappings/shopify.toml").read_text(
        encoding="utf-8"
    )

    def submit_as(shop, prefix, changes=()):
        (tmp_path / "shop.toml").write_text(template.replace('"Shopify"', f'"{shop}"'), encoding="utf-8")
        rows = shopify_rows({"Created at": "2026-01-01 10:30", **dict(changes)})
        return submit(rows, f"--mapping {tmp_path / 'shop.toml'} --id-prefix {prefix}")

    cancelled, unnormalized = {"Cancelled at": "2026-01-02"}, " Cafe\u0301 "
    assert submit_as(unnormalized, "a-") == {"accepted": 1}
    assert "flagged" not in submit_as("South", "b-", cancelled)
    assert submit_as("South", "b-") == {"accepted": 1, "flagged": 1}
    assert submit_as(unnormalized, "new-", cancelled)["flagged"] == 1


def test_an_unflagged_change_warns_that_the_earlier_import_is_active(operator, submit, tmp_path):
    submit(shopify_rows())
    path = write_rows(tmp_path / "later", shopify_rows({"Lineitem sku": ""}))
    assert "version imported earlier is still active" in operator.run(f"submit {path}", 1).stderr


def test_an_order_that_stops_qualifying_is_held_once_for_each_status(operator, submit):
    assert submit(shopify_rows({"Financial Status": "offen"})) == {"skipped": {"other_status": 1}}
    assert submit(shopify_rows()) == {"accepted": 1}
    assert submit(shopify_rows({"Financial Status": "in Prüfung"}))["flagged"] == 1
    operator.run("orders release '#1051'")
    assert "flagged" not in submit(shopify_rows({"Financial Status": "In Prüfung", "Notes": "called"}))
    assert submit(shopify_rows({"Financial Status": "erstattet"}))["flagged"] == 1
    assert shipments(operator) == []


def test_an_unknown_status_after_the_shipment_is_expected(operator, submit):
    submit(shopify_rows())
    assert shipments(operator)
    assert "flagged" not in submit(shopify_rows({"Fulfillment Status": "versendet"}))
    assert operator.items() == []


def graphql_order(status, units=None, **changes):
    order, *lines = map(json.loads, (SAMPLES / "shopify-bulk.jsonl").read_text(encoding="utf-8").splitlines())
    line = max(lines, key=lambda line: line["quantity"])
    if units is not None:
        order["currentSubtotalLineItemsQuantity"] -= line["quantity"] - units
        line |= {"currentQuantity": units, "unfulfilledQuantity": units}
    return order | {"lineItems": {"nodes": lines}, "displayFinancialStatus": status, **changes}


@pytest.mark.parametrize("status", ["PARTIALLY_REFUNDED", "PENDING", "DISPUTED"])
@pytest.mark.parametrize("has_digest", [True, False], ids=["", "flagged by 0.12.0"])
def test_a_released_order_is_held_again_only_if_its_export_changes(operator, submit, status, has_digest):
    submit(graphql_order("PAID"))
    exported = from_shopify(graphql_order(status))
    if has_digest:
        assert submit(graphql_order(status))["flagged"] == 1
    else:
        Client.from_runtime(operator.runtime).execute(FlagShopChange(exported.order_id, change=exported.changes[0]))
    operator.run(f"orders release '{exported.order_id}'")
    for note in ("", "called"):
        assert "flagged" not in submit(graphql_order(status, note=note))
    assert len(operator.items()) == 1
    assert submit(graphql_order(status, units=1))["flagged"] == 1
    assert shipments(operator) == []


def test_the_rejects_file_can_be_submitted(operator, submit, tmp_path):
    rejects = tmp_path / "rejects"
    submit(shopify_rows({"Lineitem sku": "", "Lineitem name": "=1+1"}), f"--rejects {rejects}", code=1)
    assert b",'=1+1," in rejects.read_bytes()
    assert rejects.read_bytes().count(b"--sku-from-name") == 2
    assert "2 x =1+1" in operator.run(f"submit {rejects} --sku-from-name --dry-run -o table").stdout
    operator.run(f"submit {SAMPLES / 'woocommerce.json'} --rejects {rejects}", 1)
    operator.run(f"submit {rejects} --sku-from-name")


def handle_webhook(client, body):
    """Submit a Shopify order or flag its changes, as a shop's own program does with the public converters."""
    result = from_shopify(body)
    if result.order:
        [outcome] = client.submit_many([result.order])
        if isinstance(outcome, Refused):
            assert outcome.is_known, outcome.errors
            client.execute(FlagShopChange(result.order_id, change=ShopChange.EDITED, revision=str(result.order)))
    for change in result.changes:
        with suppress(NotFound):  # the order was never submitted
            client.execute(FlagShopChange(result.order_id, change=change))


def test_a_webhook_handler_flags_changes(operator, submit):
    submit(shopify_rows())
    moved = {"shipping_address": shopify_order()["shipping_address"] | {"city": "York"}}
    for changes in ({}, {"name": "#2", "cancelled_at": "2026-01-01"}, moved, {"cancelled_at": "2026-01-01"}):
        handle_webhook(Client.from_runtime(operator.runtime), json.dumps(shopify_order(**changes)))
    assert sorted(item.problem.split()[3] for item in operator.items()) == ["cancelled", "edited"]


@pytest.mark.parametrize("options", ["", "--dry-run"])
def test_a_truncated_array_of_orders_is_only_a_partial_success(operator, tmp_path, options):
    (tmp_path / "cut.json").write_text(f"[{json.dumps(VALID_ORDER)},")
    assert "cut off" in operator.run(f"submit {tmp_path / 'cut.json'} {options}", 4).stderr
