"""Deliberate corruptions of a recorded test run with database samples and logs. Each violates exactly one invariant."""

import json
from collections.abc import Callable
from copy import deepcopy
from datetime import datetime, timedelta
from typing import Any

from tests.kit.checker.mutable_evidence import MutableEvidence
from tests.kit.checker.settings import SETTINGS_APPLIED

Corruption = Callable[[MutableEvidence], object]


def later(text: str, seconds: float) -> str:
    return (datetime.fromisoformat(text) + timedelta(seconds=seconds)).isoformat()


def a_reader_skipped_an_event(run: MutableEvidence) -> None:
    run.last_sample("given")["given"]["events"] -= 1


def a_checkpoint_went_back(run: MutableEvidence) -> None:
    sample = deepcopy(run.watched[-1])
    sample["checkpoints"]["order_summary"]["position"] -= 1
    run.watched.append(sample)


def a_checkpoint_is_beyond_the_head(run: MutableEvidence) -> None:
    run.watched[-1]["head"] -= 1


def a_due_run_gets_no_wake_up(run: MutableEvidence) -> None:
    row = run.row("step_runs", order_id="E-open")
    row.update(due_at=run.tables["moment"][0]["at"], wake_at="infinity")


def a_dead_letter_lost_its_body(run: MutableEvidence) -> None:
    run.row("dead_letters", kind="message")["body"] = None


def a_dead_letter_has_the_wrong_body(run: MutableEvidence) -> None:
    dead_letter = run.row("dead_letters", kind="message")
    dead_letter["body"] = dead_letter["body"][:-2] + "00"


def a_dead_letter_has_no_cause(run: MutableEvidence) -> None:
    run.row("dead_letters", kind="run")["reason"] = " "


def a_dead_run_was_tried_too_often(run: MutableEvidence) -> None:
    run.row("dead_letters", kind="run")["attempts"] = 9


def a_dead_letter_is_unexpected(run: MutableEvidence) -> None:
    run.history = [line for line in run.history if "order_id" not in line.get("planted", {})]


def an_injected_message_was_lost(run: MutableEvidence) -> None:
    run.tables["dead_letters"].remove(run.row("dead_letters", kind="message"))


def the_gateway_was_called_too_often(run: MutableEvidence) -> None:
    run.ledger_row("requests", operation="capture")["attempts"] = 99


def a_retry_delay_exceeds_the_cap(run: MutableEvidence) -> None:
    sample = run.last_sample("step_runs")
    row = next(iter(sample["step_runs"].values()))
    waiting = {**row, "state": "ready", "attempts": 7, "last_error": "Transient", "due_at": later(sample["at"], 3600)}
    sample["step_runs"]["E-0/risk/0/1"] = {**waiting, "holder": None, "epoch": None, "parked_on": None}


def retries_have_no_jitter(run: MutableEvidence) -> None:
    sample = run.last_sample("step_runs")
    row = next(iter(sample["step_runs"].values()))
    waiting = {**row, "state": "ready", "attempts": 1, "last_error": "Transient", "due_at": later(sample["at"], 1)}
    for number in range(30):
        sample["step_runs"][f"X-{number}/risk/0/1"] = {**waiting, "holder": None, "epoch": None, "parked_on": None}


def a_former_lease_owner_wrote(run: MutableEvidence) -> None:
    """Insert a sample in which the run has a newer fencing token before the event is written."""
    event = run.event("Authorized", "E-0")
    name = event["meta"]["causation_id"]
    epoch = int(event["meta"]["command_id"].rpartition("@")[2])
    row: dict[str, Any] = next(row for sample in run.watched for row in sample.get("step_runs", {}).values())
    at = later(event["recorded_at"], -0.01)
    index = sum(datetime.fromisoformat(sample["at"]) <= datetime.fromisoformat(at) for sample in run.watched)
    before = {name: run.watched[index - 1][name] for name in ("head", "checkpoints", "busy")}
    run.watched.insert(index, {**before, "at": at, "step_runs": {name: {**row, "epoch": epoch + 1}}})


def a_fencing_token_decreased(run: MutableEvidence) -> None:
    event = run.event("CaptureStarted", "E-0")
    ended = run.event("Captured", "E-0")
    run_name = ended["meta"]["causation_id"]
    event["meta"].update(command_id=f"{run_name}@999", causation_id=run_name)


def a_run_was_reclaimed_from_a_live_owner(run: MutableEvidence) -> None:
    sample = run.watched[2]
    holder = next(key for sample in run.watched for key in sample.get("holders", {}))
    holder_row = next(sample["holders"][holder] for sample in run.watched if holder in sample.get("holders", {}))
    row = next(row for sample in run.watched for row in sample.get("step_runs", {}).values())
    for index, lost_by in ((-4, None), (-3, int(holder))):
        sample = run.watched[index]
        sample["step_runs"] = {
            "E-0/risk/0/1": {**row, "state": "ready", "epoch": None, "holder": None, "lost_by": lost_by}
        }
    run.watched[-4]["holders"] = {holder: holder_row}
    run.watched[-2]["holders"] = {holder: {**holder_row, "expires_at": later(holder_row["expires_at"], 99)}}


def a_lock_outlives_all_processes(run: MutableEvidence) -> None:
    lock = {"pid": 1, "application": "orderwright", "class": 1, "object": 2, "kind": 1, "mode": "ExclusiveLock"}
    run.tables["server_locks"].append(lock)


def an_idle_session_keeps_a_lock(run: MutableEvidence) -> None:
    lock = {"pid": 1, "application": "orderwright", "class": 12345, "object": 678, "kind": 1, "mode": "ExclusiveLock"}
    run.watched[-1]["idle_locks"] = [lock]


def _open_breaker(run: MutableEvidence) -> str:
    """Open the payment circuit breaker at the first authorization, and return that time."""
    at = str(run.event("AuthorizationStarted", "E-0")["recorded_at"])
    opened = {"id": 1, "dependency": "payment", "at": at, "before": "closed", "after": "open", "why": "", "who": ""}
    run.tables["breaker_transitions"] = [opened]
    run.ledger["calls"] = []
    return at


def an_open_breaker_let_calls_through(run: MutableEvidence) -> None:
    at = datetime.fromisoformat(_open_breaker(run)).timestamp()
    run.ledger["calls"].append({"at": round(at * 1000) + 1700, "operation": "capture", "subject": "E-0+1:capture:1"})


def a_half_open_breaker_let_too_many_through(run: MutableEvidence) -> None:
    add_calls_around_half_open(run, after_ms=200)


def add_calls_around_half_open(run: MutableEvidence, *, after_ms: int) -> None:
    """Let the breaker open and become half-open a second later, and add 104 calls `after_ms` after that."""
    at = _open_breaker(run)
    half = {**run.tables["breaker_transitions"][0], "id": 2, "before": "open", "after": "half_open", "at": later(at, 1)}
    run.tables["breaker_transitions"].append(half)
    moment = datetime.fromisoformat(at).timestamp()
    for number in range(104):  # three permits, and 100 spare ones
        call = {"at": round(moment * 1000) + 1000 + after_ms, "operation": "inquire", "subject": f"E-{number}:auth:1"}
        run.ledger["calls"].append(call)


def a_breaker_closed_without_a_probe(run: MutableEvidence) -> None:
    at = _open_breaker(run)
    closed = {
        **run.tables["breaker_transitions"][0],
        "id": 2,
        "before": "open",
        "after": "closed",
        "at": later(at, 0.1),
    }
    run.tables["breaker_transitions"].append(closed)


def a_timer_fired_early(run: MutableEvidence) -> None:
    held = run.event("HoldPlaced", "E-declined")["data"]
    held["until"] = later(held["until"], 20)


def a_timer_fired_late(run: MutableEvidence) -> None:
    held = run.event("HoldPlaced", "E-declined")["data"]
    held["until"] = later(held["until"], -40)


def a_client_does_not_see_what_it_wrote(run: MutableEvidence) -> None:
    run.history_entry("read")["waited"] += 1


def a_client_reads_an_older_position(run: MutableEvidence) -> None:
    run.history.append({"read": {**run.history_entry("read"), "waited": None, "position": 1}})


def _record_settings_calls(run: MutableEvidence, *calls: dict[str, Any]) -> None:
    """Record a change of the settings to version 1, followed by the given calls."""
    change = {"client": "w", "call": "change", "began": 1.0, "ended": 2.0, "outcome": "done", "expected": 0}
    run.history += [{"settings": {"values": {}, **call}} for call in ({**change, "version": 1}, *calls)]


def a_stale_setting_was_read(run: MutableEvidence) -> None:
    _record_settings_calls(run, {"client": "r", "call": "read", "began": 3.0, "ended": 4.0, "version": 0})


def two_clients_wrote_the_same_version(run: MutableEvidence) -> None:
    change = {"client": "r", "call": "change", "began": 1.0, "ended": 2.0, "outcome": "done", "expected": 0}
    _record_settings_calls(run, {**change, "version": 1, "values": {"another": 1}})


def a_worker_went_back_to_older_settings(run: MutableEvidence) -> None:
    applied = {"client": "worker", "call": "seen"}
    _record_settings_calls(run, {**applied, "at": 3.0, "version": 1}, {**applied, "at": 4.0, "version": 0})


def a_role_started_again_with_older_settings(run: MutableEvidence) -> None:
    lines = [json.dumps({"version": version, "event": SETTINGS_APPLIED, "level": "info"}) for version in (2, 1)]
    run.logs["worker-1.log"] = [*run.logs.get("worker-1.log", []), *lines]


def an_action_left_no_event(run: MutableEvidence) -> None:
    run.history.append({"action": {"action": "discard", "order_id": "E-dead", "outcome": "done"}})


def an_operator_event_has_no_action(run: MutableEvidence) -> None:
    run.history_entry("action")["order_id"] = "E-0"
    run.history_entry("action")["outcome"] = "unknown"


def a_log_contains_a_card_number(run: MutableEvidence) -> None:
    run.logs["one.log"].append('{"event": "paid with 4111 1111 1111 1111", "level": "info"}')


def a_log_contains_the_customer_name(run: MutableEvidence) -> None:
    run.logs["one.log"].append('{"event": "a parcel for Ada Byron", "level": "info"}')


def a_process_ended_in_a_traceback(run: MutableEvidence) -> None:
    run.logs["one.log"] += ["Traceback (most recent call last):", "KeyError: 'x'"]


def a_process_logged_an_error(run: MutableEvidence) -> None:
    run.logs["one.log"].append('{"event": "projection.stopped", "level": "error"}')


def a_process_leaks_files(run: MutableEvidence) -> None:
    next(line for line in run.history if line.get("resources", {}).get("phase") == "end")["resources"]["fds"] += 999


def a_transaction_was_left_open(run: MutableEvidence) -> None:
    session = {"pid": 1, "application": "x", "state": "idle in transaction", "state_s": 60.0, "transaction_s": 60.0}
    run.tables["server_sessions"].append(session)


def progress_stalled_too_long(run: MutableEvidence) -> None:
    sample = run.watched[-1]
    run.watched += [{**sample, "at": later(sample["at"], 10 * n), "busy": 3} for n in range(1, 9)]


def the_system_never_became_idle(run: MutableEvidence) -> None:
    calm = next(line for line in run.history if line.get("mark") == "calm")
    calm["at"] = later(calm["at"], -300)
    run.row("step_runs", order_id="E-open")["due_at"] = later(run.tables["moment"][0]["at"], -5)
    run.row("step_runs", order_id="E-open")["wake_at"] = later(run.tables["moment"][0]["at"], -5)


def an_index_lost_an_event(run: MutableEvidence) -> None:
    run.tables["index_counts"][1]["by_stream"] -= 1


def an_index_is_not_valid(run: MutableEvidence) -> None:
    run.tables["server_indexes"][0]["valid"] = False


RUNTIME_CORRUPTIONS: list[tuple[str, Corruption]] = [
    ("K5", a_reader_skipped_an_event),
    ("K17", a_checkpoint_went_back),
    ("K17", a_checkpoint_is_beyond_the_head),
    ("K18", a_due_run_gets_no_wake_up),
    ("K21", a_dead_letter_lost_its_body),
    ("K21", a_dead_letter_has_the_wrong_body),
    ("K21", a_dead_letter_has_no_cause),
    ("K21", a_dead_run_was_tried_too_often),
    ("K22", a_dead_letter_is_unexpected),
    ("K22", an_injected_message_was_lost),
    ("K23", the_gateway_was_called_too_often),
    ("K23", a_retry_delay_exceeds_the_cap),
    ("K23", retries_have_no_jitter),
    ("K24", a_former_lease_owner_wrote),
    ("K24", a_fencing_token_decreased),
    ("K24", a_run_was_reclaimed_from_a_live_owner),
    ("K24", a_lock_outlives_all_processes),
    ("K24", an_idle_session_keeps_a_lock),
    ("K25", an_open_breaker_let_calls_through),
    ("K25", a_half_open_breaker_let_too_many_through),
    ("K25", a_breaker_closed_without_a_probe),
    ("K26", a_timer_fired_early),
    ("K26", a_timer_fired_late),
    ("K27", a_client_does_not_see_what_it_wrote),
    ("K28", a_client_reads_an_older_position),
    ("K29", a_stale_setting_was_read),
    ("K29", two_clients_wrote_the_same_version),
    ("K29", a_worker_went_back_to_older_settings),
    ("K29", a_role_started_again_with_older_settings),
    ("K30", an_action_left_no_event),
    ("K30", an_operator_event_has_no_action),
    ("K31", a_log_contains_a_card_number),
    ("K38", a_log_contains_the_customer_name),
    ("K32", a_process_ended_in_a_traceback),
    ("K32", a_process_logged_an_error),
    ("K33", a_process_leaks_files),
    ("K33", a_transaction_was_left_open),
    ("K34", progress_stalled_too_long),
    ("K35", the_system_never_became_idle),
    ("K36", an_index_lost_an_event),
    ("K36", an_index_is_not_valid),
]
