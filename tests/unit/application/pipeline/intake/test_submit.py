"""Test file submission: rejected lines, interruption, resubmission and bounded memory."""

import gzip
import io
import json
import re
import threading
import tracemalloc
from collections.abc import Iterator, Sequence
from types import SimpleNamespace

import pytest

from orderwright.application.pipeline.intake.outcomes import Accepted, Outcome
from orderwright.application.pipeline.intake.submit_file import SubmitSettings, submit_lines
from orderwright.application.pipeline.intake.submit_report import MAX_REPORTED_REJECTIONS, SubmitReport, exit_code
from orderwright.application.pipeline.submission import OrderSubmission
from orderwright.domain.errors import StoreUnavailable
from tests.kit.corpus import CASES, document, encoded
from tests.kit.intake_fakes import FaultyStore, fail_once, new_intake, order


def line(order_id: str, **changes: object) -> bytes:
    return encoded(document(order_id=order_id, **changes))


class CountingIntake:
    """Accept every order and record the batch sizes."""

    def __init__(self) -> None:
        self.batches: list[int] = []

    def accept(self, batch: Sequence[OrderSubmission]) -> list[Outcome]:
        self.batches.append(len(batch))
        return [Accepted(order_id=submission.order_id) for submission in batch]


def test_good_lines_are_accepted_and_the_others_reported_with_line_field_and_reason() -> None:
    store, rejects = FaultyStore(), io.BytesIO()
    source = io.BytesIO(b"\n".join([line("A"), b"", line("B", total=1), b"{", b"  \r", line("C")]))
    report = submit_lines(source, new_intake(store), rejects=rejects)
    assert (report.read, report.accepted, report.refused) == (4, 2, 2)
    assert store.orders() == ["A", "C"]
    first, second = (json.loads(row) for row in rejects.getvalue().splitlines())
    assert first == {
        "line": 3,
        "order_id": "B",
        "errors": [
            {"field": "total", "reason": "is 1, but the amounts add up to 3080 (EUR minor units): 3079 too low"}
        ],
    }
    assert (second["line"], "order_id" in second, second["errors"][0]["field"]) == (4, False, "order")
    assert [refused.line for refused in report.first_refused] == [3, 4]
    assert exit_code(report) == 4


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("indent", [None, 2])
def test_unicode_encoding_and_indentation_are_detected(encoding: str, indent: int | None) -> None:
    store = FaultyStore()
    orders = [document(order_id=f"A{number}", note="Grüße, Łukasz") for number in range(3)]
    data = json.dumps(orders, indent=indent, ensure_ascii=False).encode(encoding)
    assert submit_lines(io.BytesIO(data), new_intake(store)).accepted == 3
    assert [person.note for person in store.people()] == ["Grüße, Łukasz"] * 3


def test_legacy_encoding_must_be_specified() -> None:
    data = json.dumps(document(note="Łukasz"), ensure_ascii=False).encode("cp1250")
    store = FaultyStore()
    assert "--encoding" in (submit_lines(io.BytesIO(data), new_intake(store)).stopped or "")
    assert submit_lines(io.BytesIO(data), new_intake(store), SubmitSettings(encoding="cp1250")).accepted == 1
    assert store.people()[0].note == "Łukasz"


def test_compressed_file_stops_with_one_error() -> None:
    report = submit_lines(io.BytesIO(gzip.compress(line("A") * 100)), new_intake())
    assert (report.read, exit_code(report)) == (0, 1)
    assert "compressed" in (report.stopped or "")


@pytest.mark.parametrize("end", [b"\n", b"\r\n"])
@pytest.mark.parametrize("last", [b"", b"\n"])
def test_line_ends_do_not_matter(end: bytes, last: bytes) -> None:
    report = submit_lines(io.BytesIO(end.join([line("A"), line("B")]) + last), new_intake())
    assert (report.read, report.accepted, exit_code(report)) == (2, 2, 0)


@pytest.mark.slow
def test_corpus_cases_have_the_expected_outcomes_in_a_file() -> None:
    """Only one line of UTF-8 with one document applies. Most cases share an ID, so valid ones may conflict."""
    cases = [case for case in CASES if case.raw.strip() and not re.search(rb"\n|^\[|\0|\}(x| {300000,})$", case.raw)]
    cases = [case for case in cases if case.raw.decode(errors="replace").encode() == case.raw]
    rejects = io.BytesIO()
    report = submit_lines(io.BytesIO(b"\n".join(case.raw for case in cases)), new_intake(), rejects=rejects)
    refused = {row["line"]: row["errors"] for row in map(json.loads, rejects.getvalue().splitlines())}
    assert report.read == len(cases) > 500
    assert report.refused + report.differing == len(refused)
    for number, case in enumerate(cases, start=1):
        errors = refused.get(number, [])
        if case.field is None:
            assert all("different content" in error["reason"] for error in errors), case.id
        else:
            assert case.field in {error["field"] for error in errors}, case.id


def test_running_a_file_again_changes_nothing() -> None:
    store = FaultyStore()
    data = b"\n".join(line(f"A{number}") for number in range(20))
    first = submit_lines(io.BytesIO(data), new_intake(store))
    again = submit_lines(io.BytesIO(data), new_intake(store))
    assert (first.accepted, again.accepted, again.already_known) == (20, 0, 20)
    assert exit_code(again) == 0


def test_conflicting_duplicates_are_counted_separately() -> None:
    rejects = io.BytesIO()
    report = submit_lines([line("A"), line("A", note="other"), b"{}"], new_intake(), rejects=rejects)
    assert (report.accepted, report.differing, report.refused) == (1, 1, 1)
    assert (report.first_differing[0].line, report.first_refused[0].line, exit_code(report)) == (2, 3, 4)
    assert len(rejects.getvalue().splitlines()) == 2


def test_conflicting_duplicate_gives_a_failure_exit_code() -> None:
    store = FaultyStore()
    submit_lines([line("A")], new_intake(store))
    assert exit_code(submit_lines([line("A", note="other")], new_intake(store))) == 1


def test_brief_database_outage_is_retried() -> None:
    store = FaultyStore()
    store.before = fail_once(StoreUnavailable("restarting"))
    report = submit_lines([line("A")], new_intake(store))
    assert (report.accepted, report.unknown, exit_code(report)) == (1, 0, 0)


def test_long_database_outage_reports_unknown_outcomes() -> None:
    store = FaultyStore()

    def unavailable(_: object) -> None:
        raise StoreUnavailable("no answer")

    store.before = unavailable
    report = submit_lines([line("A"), line("B")], new_intake(store), SubmitSettings(batch=1, retry_timeout_s=0.0))
    assert (report.accepted, report.unknown, report.stopped, exit_code(report)) == (0, 1, "no answer", 5)


def test_ctrl_c_ends_the_run_with_a_report() -> None:
    class Interrupted(CountingIntake):
        def accept(self, batch: Sequence[OrderSubmission]) -> list[Outcome]:
            if self.batches:
                raise KeyboardInterrupt
            return super().accept(batch)

    report = submit_lines((line(f"A{n}") for n in range(30)), Interrupted(), SubmitSettings(batch=10))
    assert (report.accepted, report.unknown, report.interrupted, exit_code(report)) == (10, 10, True, 130)


def test_stop_between_batches_leaves_no_unknown_outcomes() -> None:
    stop = threading.Event()
    report = submit_lines(
        (line(f"A{n}") for n in range(1_000)),
        CountingIntake(),
        SubmitSettings(batch=10),
        on_progress=lambda so_far: stop.set() if so_far.accepted >= 20 else None,
        stop=stop,
    )
    assert (report.accepted, report.unknown, exit_code(report)) == (20, 0, 130)


def test_overlong_line_is_rejected_and_submission_continues() -> None:
    report = submit_lines(io.BytesIO(line("A") + b"\n" + b"x" * 1_000_000 + b"\n" + line("B")), new_intake())
    assert (report.accepted, report.refused, report.first_refused[0].line) == (2, 1, 2)


@pytest.mark.slow
def test_endless_line_stops_with_an_error() -> None:
    report = submit_lines(SimpleNamespace(read=lambda size: b"x" * size), new_intake())
    assert report.stopped is not None
    assert "does not end" in report.stopped
    assert exit_code(report) == 1


def test_read_error_is_not_treated_as_end_of_file() -> None:
    def broken() -> Iterator[bytes]:
        yield line("A")
        raise OSError("disk")

    with pytest.raises(OSError, match="disk"):
        submit_lines(broken(), new_intake())


class LargeInvalidFile:
    """Six megabytes of invalid orders, generated on demand."""

    def __init__(self) -> None:
        self._remaining = 6_000_000
        self._chunk = (b'{"order_id":"A","' + b"x" * 980 + b'":1}\n') * 8

    def read(self, _size: int) -> bytes:
        self._remaining -= len(self._chunk)
        return self._chunk if self._remaining > 0 else b""


@pytest.mark.slow
def test_memory_does_not_grow_with_the_file_nor_with_its_refusals() -> None:
    """The peak includes allocations by other threads, so it is measured up to three times."""

    def peak() -> int:
        tracemalloc.start()
        try:
            report = submit_lines(LargeInvalidFile(), CountingIntake(), SubmitSettings(batch=100))
            highest = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()  # otherwise a failure would slow down all later tests
        assert report.refused == report.read > 5_000
        assert len(report.first_refused) == MAX_REPORTED_REJECTIONS
        return highest

    assert any(peak() < 1_500_000 for _ in range(3))


def test_rate_limit_caps_the_batch_size() -> None:
    intake = CountingIntake()
    submit_lines((line(f"A{n}") for n in range(30)), intake, SubmitSettings(batch=500, rate=1_000_000))
    assert intake.batches == [30]
    intake = CountingIntake()
    submit_lines((line(f"A{n}") for n in range(4)), intake, SubmitSettings(batch=500, rate=2.5))
    assert intake.batches == [2, 2]


def test_nothing_accepted_is_a_failure_and_an_empty_file_is_not() -> None:
    assert exit_code(submit_lines([b"{"], new_intake())) == 1
    assert exit_code(submit_lines([], new_intake())) == 0


def test_progress_counts_lines_and_bytes() -> None:
    reports: list[SubmitReport] = []
    data = b"\n".join(line(f"A{n}") for n in range(30)) + b"\n"
    submit_lines(io.BytesIO(data), CountingIntake(), SubmitSettings(batch=10), on_progress=reports.append)
    assert [report.read for report in reports] == [10, 20, 30]
    assert reports[-1].bytes_read == len(data)


def test_orders_keep_their_content_through_a_file() -> None:
    store = FaultyStore()
    submit_lines([line("A")], new_intake(store))
    (recorded,) = store.read_all(after=0)
    assert recorded.event.content_hash
    assert new_intake(store).accept([order("A")])[0].order_id == "A"
