"""Order commands through the `OrderDesk` Python client."""

import pytest

from orderwright import CommandRefused, OrderDesk, OrderProducer
from tests.kit.corpus import document


def test_hold_release_and_cancel_are_idempotent(database: str) -> None:
    with OrderProducer.connect(database) as producer:
        producer.submit(document(order_id="#1001"))
    with OrderDesk.connect(database, by="shop") as desk:
        assert desk.hold("#1001", key="k1")
        assert not desk.hold("#1001", key="k1")
        assert desk.release("#1001")
        assert desk.cancel("#1001", lines={1: 1}, note="changed their mind", key="k2")
        assert not desk.cancel("#1001", lines={1: 1}, key="k2")


def test_rejected_command_raises_with_the_reason(database: str) -> None:
    with OrderProducer.connect(database) as producer:
        producer.submit(document(order_id="1"))
    with OrderDesk.connect(database) as desk:
        with pytest.raises(CommandRefused, match="nothing to refund"):
            desk.refund("1")
        with pytest.raises(CommandRefused, match="there is no parcel 1"):
            desk.shipped("1", 1, tracking="T1")
        with pytest.raises(CommandRefused, match="there is no parcel 1"):
            desk.short("1", 1, {1: 1})
        with pytest.raises(CommandRefused, match="there is no order 2"):
            desk.cancel("2")


def test_empty_lines_and_unknown_reasons_are_rejected(database: str) -> None:
    with OrderProducer.connect(database) as producer:
        producer.submit(document(order_id="1"))
    with OrderDesk.connect(database) as desk:
        for lines in ({}, {1: 0}, {1: -1, 2: 3}):
            with pytest.raises(CommandRefused, match="quantity must be at least 1"):
                desk.cancel("1", lines=lines)
            with pytest.raises(CommandRefused, match="quantity must be at least 1"):
                desk.refund("1", lines=lines)
        with pytest.raises(CommandRefused, match="goodwill, returned"):
            desk.refund("1", reason="good will")
