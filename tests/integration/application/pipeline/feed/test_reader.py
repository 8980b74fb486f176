"""The feed returns every committed event once and in order, whatever the order of commits."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from itertools import combinations_with_replacement, islice
from random import Random

import pytest

from orderwright.application.pipeline.feed.reader import LogReader, read_pages
from orderwright.application.pipeline.ports.event_feed import EventFilter
from orderwright.domain.errors import StoreUnavailable
from tests.kit.contracts.store_helpers import append_request, texts
from tests.kit.waiting import await_that


def append(target, name):
    target.append([append_request({}, (f"order-{name}", name), lock=name)])


def events_in(pages):
    return [event for page in pages for event in page.events]


@pytest.mark.parametrize("commits", [True, False])
def test_the_feed_waits_for_an_open_transaction_with_a_lower_position(store, commits):
    pages = read_pages(store.open_feed(), EventFilter())
    with suppress(InterruptedError), store.transaction() as slow:
        append(slow, "slow")
        append(store, "fast")
        assert events_in(islice(pages, 3)) == []
        if not commits:
            raise InterruptedError
    assert texts(events_in(pages)) == (["slow", "fast"] if commits else ["fast"])


def test_a_blocked_export_fails_instead_of_ending_early(store, monkeypatch):
    monkeypatch.setattr("orderwright.application.pipeline.feed.reader.COMMIT_TIMEOUT_S", 0)
    with store.transaction() as slow:
        append(slow, "slow")
        append(store, "fast")
        with pytest.raises(StoreUnavailable, match="open transaction"):
            list(read_pages(store.open_feed(), EventFilter()))


def test_the_feed_misses_nothing_under_concurrent_writers_and_rollbacks(store):
    committed, seen = [], []

    def write(seed):
        random = Random(seed)
        for number in range(25):
            with suppress(InterruptedError), store.transaction() as transaction:
                append(transaction, f"{seed}-{number}")
                transaction.connection.execute("SELECT pg_sleep(%s)", [random.choice([0, 0, 0.03])])
                if random.random() < 0.3:
                    raise InterruptedError
                committed.append(f"{seed}-{number}")

    def has_read_everything():
        page = next(pages)
        seen.extend(page.events)
        return all(writer.done() for writer in writers) and page.position == store.head()

    pages = read_pages(store.open_feed(), EventFilter(), follow=True)
    with ThreadPoolExecutor(4) as pool:
        writers = [pool.submit(write, seed) for seed in range(4)]
        await_that(has_read_everything)
    assert [writer.exception() for writer in writers] == [None] * 4
    assert sorted(texts(seen)) == sorted(committed)
    assert seen == store.read_all(after=0)


def test_a_filter_reads_past_pages_without_matches(store):
    for number in range(14):
        append(store, str(number))
    at = store.read_all(after=0)[12].recorded_at
    assert texts(events_in(read_pages(store.open_feed(), EventFilter(since=at, until=at)))) == ["12"]
    assert texts(events_in(read_pages(store.open_feed(), EventFilter(order_id="1")))) == ["1"]


def test_a_period_equals_a_full_scan_although_the_clock_jumps_back(store, monkeypatch):
    monkeypatch.setattr("orderwright.infrastructure.postgres.store.PERIOD_CHUNK", 2)
    times = [datetime(2030, 1, 1, tzinfo=UTC) + timedelta(microseconds=number) for number in range(7)]
    for number, index in enumerate([1, 1, 5, 1, 2, 3, 3, 3, 4, 4, 4, 4, 4, 4, 2, 5, 4]):
        with store.transaction() as transaction:
            transaction.connection.execute(f"ALTER TABLE events ALTER recorded_at SET DEFAULT '{times[index]}'")
            append(transaction, str(number))
    log = store.read_all(after=0)
    for since, until in combinations_with_replacement(times, 2):
        for after in (0, 6):
            pages = read_pages(store.open_feed(), EventFilter(since=since, until=until), after=after)
            assert events_in(pages) == [row for row in log[after:] if since <= row.recorded_at <= until]
    assert [LogReader(store).position_before(at) for at in times] == [0, 0, 2, 2, 2, 2, 17]


def test_a_period_includes_events_that_commit_after_the_first_read(store):
    append(store, "old")
    matching = EventFilter(since=store.read_all(after=0)[0].recorded_at + timedelta.resolution)
    pages = read_pages(store.open_feed(), matching, follow=True)
    assert events_in(islice(pages, 1)) == []
    with store.transaction() as slow:
        append(slow, "slow")
        append(store, "fast")
        assert events_in(islice(pages, 2)) == []
    assert texts(events_in(islice(pages, 3))) == ["slow", "fast"]
