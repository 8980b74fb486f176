"""A program decides about orders as people do at the command line."""

import pytest

from orderwright import CommandRefused, OrderDesk, OrderProducer
from tests.corpus import document


def test_a_program_holds_releases_and_cancels_each_once(database: str) -> None:
    with OrderProducer.connect(database) as producer:
        producer.submit(document(order_id="#1001"))
    with OrderDesk.connect(database, by="shop") as desk:
        assert desk.hold("#1001", key="k1")
        assert not desk.hold("#1001", key="k1")
        assert desk.release("#1001")
        assert desk.cancel("#1001", lines={1: 1}, note="changed their mind", key="k2")
        assert not desk.cancel("#1001", lines={1: 1}, key="k2")


def test_a_program_is_told_why_something_cannot_be(database: str) -> None:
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


def test_a_list_that_came_out_empty_is_not_everything_and_a_wrong_word_is_never_stored(database: str) -> None:
    with OrderProducer.connect(database) as producer:
        producer.submit(document(order_id="1"))
    with OrderDesk.connect(database) as desk:
        for lines in ({}, {1: 0}, {1: -1, 2: 3}):
            with pytest.raises(CommandRefused, match="one unit or more"):
                desk.cancel("1", lines=lines)
            with pytest.raises(CommandRefused, match="one unit or more"):
                desk.refund("1", lines=lines)
        with pytest.raises(CommandRefused, match="goodwill, returned"):
            desk.refund("1", reason="good will")
