"""Operator actions on dead-lettered messages, including concurrent actions."""

import threading
from collections.abc import Callable

import pytest

from orderwright.application.pipeline.dead_letters import DeadLetterManager, Outcome
from orderwright.application.pipeline.dead_letters.decisions import Operator
from orderwright.application.pipeline.ports.dead_letters import DeadLetterState, DeadLetterStore
from orderwright.domain.errors import BrokerUnavailable, CommandRefused
from orderwright.domain.streams import dead_letter_stream
from tests.integration.application.pipeline.dead_letters.manager import ADA, FakePublisher, make_manager
from tests.kit.postgres.stores import make_dead_letter_store
from tests.kit.shop.faulty_stores import FaultyPostgres
from tests.kit.shop.pipeline import InProcessPipeline, PostgresPipeline, RecordingGateway

StoreMessage = Callable[..., int]


def decisions(manager: DeadLetterManager, dead_letter_id: int) -> list[tuple[str, str]]:
    events = manager.store.read({dead_letter_stream(dead_letter_id): 0})
    return [(type(recorded.event).__name__, recorded.event.by) for recorded in events]


def test_retry_republishes_to_the_origin_queue(
    manager: DeadLetterManager, store_message: StoreMessage, publisher: FakePublisher
) -> None:
    headers = {"content-type": "application/json", "reply-to": "ow_reply_x", "correlation-id": "c"}
    dead_letter = store_message(b'{"a":1}', message_id="m1", headers=headers)
    assert manager.retry([dead_letter], ADA) == [Outcome(letter=dead_letter, done=True, message="sent to ow_orders")]
    [sent] = publisher.sent
    assert (sent.queue, sent.body, sent.content_type) == ("ow_orders", b'{"a":1}', "application/json")
    assert (sent.message_id, sent.reply_to, sent.correlation_id) == ("m1", "ow_reply_x", "c")
    assert decisions(manager, dead_letter) == [("MessageRetried", "ada")]


def test_dead_letter_stays_open_if_the_broker_is_unavailable(
    manager: DeadLetterManager, store_message: StoreMessage, publisher: FakePublisher
) -> None:
    dead_letter = store_message()
    publisher.unavailable = True
    with pytest.raises(BrokerUnavailable):
        manager.retry([dead_letter], ADA)
    assert manager.get(dead_letter).state is DeadLetterState.OPEN
    assert decisions(manager, dead_letter) == []


@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ({"origin": "ow_dead"}, "not an Orderwright queue"),
        ({"origin": "mysql"}, "not an Orderwright queue"),
        ({"size": 70_000}, "only 7 of 70000 message bytes were kept"),
    ],
)
def test_retry_is_rejected_for_an_unknown_queue_or_truncated_body(
    manager: DeadLetterManager,
    store_message: StoreMessage,
    publisher: FakePublisher,
    changes: dict[str, object],
    why: str,
) -> None:
    dead_letter = store_message(**changes)
    [outcome] = manager.retry([dead_letter], ADA)
    assert not outcome.done
    assert why in outcome.message
    assert (publisher.sent, manager.get(dead_letter).state) == ([], DeadLetterState.OPEN)


def test_edit_creates_a_copy_linked_to_the_original(
    manager: DeadLetterManager, store_message: StoreMessage, publisher: FakePublisher
) -> None:
    dead_letter = store_message(b"\x80pickle", headers={"ow-content-type": "'application/pickle'"})
    copy = manager.edit(dead_letter, b'{"a":2}', ADA)
    original, edited = manager.get(dead_letter), manager.get(copy)
    assert (original.state, original.body) == (DeadLetterState.EDITED, b"\x80pickle")
    assert (edited.state, edited.body, edited.original_of) == (DeadLetterState.OPEN, b'{"a":2}', dead_letter)
    assert decisions(manager, dead_letter) == [("MessageEdited", "ada")]
    assert manager.retry([copy], ADA)[0].done
    assert (publisher.sent[0].body, publisher.sent[0].content_type) == (b'{"a":2}', "application/json")
    with pytest.raises(CommandRefused, match="no longer open: edited by ada"):
        manager.edit(dead_letter, b'{"a":3}', ADA)


def test_invalid_edit_changes_nothing(manager: DeadLetterManager, store_message: StoreMessage) -> None:
    dead_letter = store_message(b"[")
    with pytest.raises(CommandRefused, match="is not an object"):
        manager.edit(dead_letter, b"[]", ADA)
    assert manager.get(dead_letter).state is DeadLetterState.OPEN
    assert decisions(manager, dead_letter) == []


def test_dry_run_predicts_whether_the_message_is_accepted(
    manager: DeadLetterManager, store_message: StoreMessage
) -> None:
    good, bad = manager.dry_run([store_message(b"{}"), store_message(b"[")])
    assert (good.would_run, good.outlook) == (True, "would be accepted")
    assert (bad.would_run, bad.outlook) == (False, "would be rejected again: is not an object")


def test_a_discarded_message_can_be_restored_and_sent(
    manager: DeadLetterManager, store_message: StoreMessage, publisher: FakePublisher
) -> None:
    dead_letter = store_message()
    for decide in (manager.discard, manager.restore, manager.retry):
        assert decide([dead_letter], ADA)[0].done
    names = [name for name, _ in decisions(manager, dead_letter)]
    assert names == ["MessageDiscarded", "MessageRestored", "MessageRetried"]
    assert len(publisher.sent) == 1


def test_only_one_of_two_concurrent_operators_succeeds(
    shop: PostgresPipeline,
    manager: DeadLetterManager,
    dead_letters: DeadLetterStore,
    store_message: StoreMessage,
    database: str,
) -> None:
    ids = [store_message(b'{"n":%d}' % number) for number in range(500)]
    other = InProcessPipeline(FaultyPostgres(database), RecordingGateway())
    publishers = FakePublisher(), FakePublisher()
    managers = (
        make_manager(shop, dead_letters, publishers[0]),
        make_manager(other, make_dead_letter_store(other.store), publishers[1]),
    )
    outcomes: dict[str, list[Outcome]] = {"ada": [], "bob": []}
    start = threading.Barrier(2)

    def work(operator: str, own_manager: DeadLetterManager, order: list[int]) -> None:
        start.wait(10)
        for at in range(0, 500, 20):
            decide = own_manager.retry if (at // 20) % 2 else own_manager.discard
            outcomes[operator] += decide(order[at : at + 20], Operator(by=operator, reason="race"))

    threads = [
        threading.Thread(target=work, args=("ada", managers[0], ids)),
        threading.Thread(target=work, args=("bob", managers[1], ids)),
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(60)
    other.close()
    other.store.close()
    won = {operator: {outcome.letter for outcome in results if outcome.done} for operator, results in outcomes.items()}
    assert won["ada"] | won["bob"] == set(ids)
    assert not won["ada"] & won["bob"]
    rejections = [outcome.message for results in outcomes.values() for outcome in results if not outcome.done]
    assert all("by ada" in message or "by bob" in message for message in rejections)
    for operator, results in won.items():
        assert all(decisions(manager, dead_letter)[0][1] == operator for dead_letter in results)
    sent = [message.body for publisher in publishers for message in publisher.sent]
    assert (
        len(sent)
        == len(set(sent))
        == sum(dead_letter.state is DeadLetterState.RETRIED for dead_letter in dead_letters.get(ids))
    )
