"""Test that the keys of the CLI's JSON output stay the same between releases, because users' scripts rely on them."""

from tests.kit.program import Program, order_line
from tests.kit.waiting import await_that
from tests.system.upgrade.json_output import key_paths
from tests.system.upgrade.releases import SECOND_RELEASE, checkout_release

COMMANDS = (
    *("orders list", "orders show A-0", "orders timeline A-0", "parcels list", "stock show"),
    *("dlq list", "dlq groups", "dlq show 1", "work list", "breakers list", "breakers history", "leases list"),
    *("projections status", "migrate status", "settings history", "config show", "doctor"),
)


def query(program, command):
    result = program.call(*command.split(), "--json")
    assert result.out, (command, result.err)
    return result.json()


def test_json_output_keeps_every_released_key(empty_database, simulator, tmp_path):
    environment = {
        "DATABASE_URL": empty_database,
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
    }
    old, new = checkout_release(SECOND_RELEASE, tmp_path / "old", environment), Program(tmp_path, environment)
    simulator.behave(faults_of={"capture": {"other_amount": 1.0}})
    old.call("migrate", "up")
    old.call("stock", "receive", "MAIN", "TEA", "10", "--delivery", "D-1")
    old.call("submit", "-", stdin=order_line(0) + b"\n" + order_line(1))
    with old.running("worker"), old.running("projector"):
        await_that(lambda: len(query(old, "parcels list")) == 2, within_s=60)
        old.call("parcels", "shipped", "A-0")
        await_that(lambda: query(old, "dlq list"), within_s=60)
    old.call("breakers", "open", "carrier", "--reason", "maintenance")
    old.call("settings", "set", "paused=label", "--reason", "maintenance")
    released = {command: key_paths(query(old, command)) for command in COMMANDS}
    assert [command for command, keys in released.items() if not keys] == []

    assert new.call("migrate", "up").code == 0
    with new.running("projector"):
        await_that(lambda: query(new, "leases list"), within_s=60)
    missing = {command: keys - key_paths(query(new, command)) for command, keys in released.items()}
    assert {command: keys for command, keys in missing.items() if keys} == {}
