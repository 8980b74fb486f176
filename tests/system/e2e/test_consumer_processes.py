"""Test the order intake consumer and the dead-letter consumer as real processes."""

from orderwright.application.ports.messaging import Outbound
from orderwright.infrastructure.messaging.broker import connect
from orderwright.infrastructure.messaging.settings import BrokerSettings
from tests.kit.program import Program, order_line
from tests.kit.waiting import await_that


def test_valid_order_is_accepted_and_invalid_messages_are_dead_lettered(program: Program, database: str) -> None:
    broker = connect(BrokerSettings(url="pgmq://", dsn=database))
    with (
        program.running("intake") as intake,
        program.running("dlq-consumer") as dlq_consumer,
        broker.publisher() as publisher,
    ):
        publisher.declare(["ow_orders"])
        publisher.publish(
            [
                Outbound(queue="ow_orders", body=order_line(1)),
                Outbound(queue="ow_orders", body=b"\x1b[31mrubbish"),
                Outbound(queue="ow_orders", body=b"\x80\x04K\x01.", content_type="application/x-python-serialize"),
            ]
        )
        await_that(lambda: len(program.call("dlq", "list", "--json").json()) == 2)
        await_that(lambda: len(program.call("jobs", "list", "--json").json()) == 1)
        listing = program.call("dlq", "list").out
        assert [role.stop().code for role in (intake, dlq_consumer)] == [0, 0]
    assert "ow_orders" in listing
    assert "\x1b" not in listing
    doctor = {entry["check"]: entry for entry in program.call("doctor", "--json").json()}
    assert (doctor["dead letters"]["state"], doctor["dead letters"]["why"]) == ("warn", "2")
    assert doctor["dead letters"]["fix"] == "review the dead letters with `orderwright dlq list`"
