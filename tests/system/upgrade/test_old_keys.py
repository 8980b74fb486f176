"""Release 0.12.0 stored idempotency keys without a digest of their request."""

import pytest

from orderwright import Client, commands
from tests.kit.docs.page import run
from tests.kit.fixtures.api import connect_arguments
from tests.kit.program import Program, order_line
from tests.system.upgrade.releases import STORED_FORMATS, checkout_release


def test_an_old_key_is_an_uncompared_duplicate_and_its_request_raises_a_doubt(empty_database, tmp_path):
    environment = {"DATABASE_URL": empty_database}
    old = checkout_release(STORED_FORMATS[42], tmp_path / "former", environment)
    new = Program(tmp_path, environment)
    run(old, "migrate up")
    assert old.call("submit", "-", stdin=order_line(0, lines=[{"sku": "TEA", "quantity": 5, "amount": 500}])).code == 0
    run(old, "orders cancel A-0 --line 1:1 --key old")
    run(new, "migrate up")

    repeat = new.call("orders", "cancel", "A-0", "--line", "1:2", "--key", "old", "--json")
    assert (repeat.code, repeat.json()["status"], repeat.json()["uncompared"]) == (0, "duplicate", True)
    assert "not compared" in repeat.err
    other = commands.CancelOrder("A-0", lines={1: 2})
    for transport in ("postgresql", "http"):
        with connect_arguments(transport, empty_database) as arguments, Client.connect(**arguments) as client:
            result = client.execute(other, key="old")
            assert (result.status, result.uncompared, "not compared" in result.notice) == ("duplicate", True, True)
            with pytest.raises(commands.ConfirmationRequired):
                client.execute(other)
            assert client.execute(other, key="new", dry_run=True).applied
