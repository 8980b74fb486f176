"""Run the examples of "Connect your own storefront". `test_oscar_shop_refunds.py` tests its steps for paying refunds."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from orderwright import Client, CommandRefused, Refusal
from orderwright.commands import CancelOrder, EditOrder, ReserveStock, SettleMoneyOwed
from tests.kit.docs.page import Page, run
from tests.kit.program import Program
from tests.kit.servers.ports import reserve_port
from tests.system.examples.oscar_shop_driver import SETTINGS, await_server

pytestmark = pytest.mark.process

PAGE = Page("docs/how-to/own-storefront.md")


@pytest.fixture
def program(tmp_path, database):
    PAGE.write_files(tmp_path)
    return Program(tmp_path, {**SETTINGS, "DATABASE_URL": database})


@pytest.fixture
def client(program):
    """A client with the page's token, once the page's order is on the pick list."""
    port = reserve_port()
    create_token, add_endpoint = PAGE.blocks("sh")[0].splitlines()
    token = run(program, create_token).out.strip()
    run(program, add_endpoint.replace("https://shop.example", f"http://127.0.0.1:{reserve_port()}"))
    run(program, "stock receive MAIN CUP-BLUE 10 --delivery truck-1")
    with program.running("run", "--port", str(port)), Client.connect(f"http://127.0.0.1:{port}", token=token) as client:
        await_server(port)
        client.submit((program.folder / "paid.json").read_bytes())
        client.wait_for("A-1", lambda order: order.parcels and order.parcels[0].status == "picking")
        yield client


def test_a_storefront_that_has_already_refunded_keeps_the_shipping_fee(client):
    _, example = PAGE.blocks("python")
    exec(example, {"client": client})
    balance = client.get_order("A-1").balance
    assert (balance.paid, balance.returned, balance.owed) == (3823, 3333, 0)
    assert client.list_attention_items("A-1") == ()


def test_the_checkout_sells_only_what_it_has_reserved(program, client):
    names = {"client": client}
    exec(PAGE.blocks("python")[0], names)
    order = json.loads((program.folder / "paid.json").read_text())

    def check_out(order_id, *, is_paid=True):
        return names["check_out"](order | {"order_id": order_id}, lambda _order: is_paid)

    assert check_out("A-2", is_paid=False) == "declined"
    assert [check_out("A-2"), check_out("A-2")] == ["confirmed", "confirmed"]
    client.execute(ReserveStock("K-81", {"CUP-BLUE": 2}, datetime.now(UTC) + timedelta(minutes=5)))
    assert check_out("A-3") == "sold out"

    listing, release = Page("docs/how-to/stock.md").shell_blocks_under("Reserve stock")[0].splitlines()
    assert "K-81" in run(program, listing).out
    assert "the reservation was released (free 2 x CUP-BLUE at MAIN)" in run(program, release).err
    assert names["check_out"](order | {"order_id": "A-4", "not_before": "2099-01-01"}, bool) == "confirmed"
    client.execute(CancelOrder("A-4"))
    client.wait_for("A-4", lambda order: order.outcome)
    assert check_out("A-3") == "confirmed"


def test_a_surcharge_becomes_part_of_the_price_of_a_line(program, client):
    with pytest.raises(CommandRefused, match="covers this edit"):
        client.execute(EditOrder("A-1", remove={1: 1}, paid_by="Card"))

    run(program, PAGE.blocks("sh")[1])
    order = client.wait_for("A-1", lambda order: order.edits[0].status == "applied")
    assert (order.total, order.balance.paid, order.balance.owed) == (3823 + 595, 3823 + 595, 0)

    first_document = (program.folder / "paid.json").read_bytes()
    assert client.submit(first_document).order_id == "A-1"
    with pytest.raises(Refusal):
        client.submit(first_document.replace(b"3823", b"4418").replace(b"3333", b"3928"))

    client.execute(CancelOrder("A-1", lines={2: 1}))
    assert client.wait_for("A-1", lambda order: order.balance.owed).balance.owed == 1310
    [owed] = client.list_attention_items("A-1")
    client.execute(SettleMoneyOwed("A-1", item=owed.item, amount=1309, keep_rest=True, note="Rounded down"))
    balance = client.get_order("A-1").balance
    assert (balance.returned, balance.owed) == (1309, 0)
