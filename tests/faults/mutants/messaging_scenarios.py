"""Scenarios with lost, undecodable or unroutable messages.

Polling for jobs is disabled where it would hide a lost message.
"""

import amqp
import kombu
import psycopg

from tests.faults.mutants.harness import Harness, make_order
from tests.kit.checker.expect import Expect

IDLE_TIMEOUT_S = 9.0
NO_SWEEPS = {"sweep_s": "3600"}
ADVANCE_TEN_SECONDS = "UPDATE step_runs SET wake_at = wake_at - interval '10 s' WHERE state = 'ready'"
EXPIRE_VISIBILITY_TIMEOUT = "UPDATE pgmq.q_{} SET vt = clock_timestamp() WHERE vt > clock_timestamp()"


def killed_after_wake_up(harness: Harness) -> Expect:
    """Kill a worker between a wake-up and its claim, with no relay or sweep to recover the job."""
    harness.open("projector", settings=NO_SWEEPS)
    harness.receive("TEA", 20)
    waiting = harness.start_sweeper(name="waiting")
    harness.freeze(waiting)
    dying = harness.start("worker", name="dying", points="before_claim:sleep(5)@1")
    harness.wait_until(
        lambda: harness.reached("dying", "after_sweep", "reached")
    )  # otherwise its sweep finds the order
    harness.submit([make_order("W-1")])
    harness.wait_until(lambda: harness.reached("dying", "before_claim"))
    harness.wait_until(lambda: not _depth(harness, "ow_risk"), within_s=1)
    dying.kill()
    harness.sql(EXPIRE_VISIBILITY_TIMEOUT.format("ow_risk"))
    harness.thaw(waiting)
    harness.await_idle(closed=1, within_s=IDLE_TIMEOUT_S)
    return Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1)


def relay_killed(harness: Harness) -> Expect:
    """Kill a relay after it marks wake-ups as sent and before it publishes them. The next relay must resend them."""
    harness.open("projector", settings=NO_SWEEPS)
    harness.receive("TEA", 20)
    harness.start_sweeper(name="worker")
    _drop_wake_ups(harness, lambda: harness.submit([make_order("L-1")]))
    harness.sql(ADVANCE_TEN_SECONDS)
    harness.start("relay", name="dying", points="after_wake_before_publish:kill@1").wait(15)
    harness.sql(ADVANCE_TEN_SECONDS)
    harness.start("relay", name="relay")
    harness.await_idle(closed=1, within_s=IDLE_TIMEOUT_S)
    return Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1)


def unreadable(harness: Harness) -> Expect:
    """Put undecodable messages into the wake-up queues."""
    harness.open("worker", "relay", "projector", "keeper")
    harness.receive("TEA", 20)
    harness.wait_until(lambda: _depth(harness, "ow_risk") is not None)
    for number, text in enumerate(("not a wake-up", '{"step": "risk", "subjects": "U-1"}', "")):
        harness.inject_message(("ow_risk", "ow_label", "ow_close")[number], text)
    harness.submit([make_order("U-1")])
    harness.wait_until(lambda: harness.sql("SELECT count(*) FROM dead_letters")[0][0] == 3, within_s=6)
    harness.await_idle(closed=1, within_s=IDLE_TIMEOUT_S)
    return Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1)


def confirm_timeout(harness: Harness) -> Expect:
    """Block publishing to the dead-letter queue until the publisher times out."""
    harness.open("worker", "relay", "projector", "keeper")
    harness.receive("TEA", 20)
    harness.wait_until(lambda: _depth(harness, "ow_risk") is not None and _depth(harness, "ow_dead") is not None)
    with psycopg.connect(harness.dsn) as blocker:
        blocker.execute("LOCK TABLE pgmq.q_ow_dead IN SHARE ROW EXCLUSIVE MODE")
        harness.inject_message("ow_risk", "not a wake-up")
        harness.wait_until(lambda: bool(_blocked(harness)), within_s=5)
        harness.wait_until(lambda: _terminate_abandoned_sessions(harness), within_s=12)
    harness.sql(EXPIRE_VISIBILITY_TIMEOUT.format("ow_risk"))
    harness.submit([make_order("D-1")])
    harness.wait_until(lambda: harness.sql("SELECT count(*) FROM dead_letters")[0][0] == 1, within_s=6)
    harness.await_idle(closed=1, within_s=IDLE_TIMEOUT_S)
    return Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1)


def _drop_wake_ups(harness: Harness, action: object) -> None:
    """Discard the wake-ups sent during `action`, as if the broker had lost its data."""
    harness.sql("CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
    harness.sql("CREATE TRIGGER lose BEFORE INSERT ON pgmq.q_ow_risk FOR EACH ROW EXECUTE FUNCTION lose()")
    assert callable(action)
    action()
    harness.sql("DROP TRIGGER lose ON pgmq.q_ow_risk")


def _depth(harness: Harness, queue: str) -> int | None:
    """Return the number of messages in a queue, including invisible ones, or None if it does not exist."""
    if harness.sql("SELECT to_regclass(%s)", f"pgmq.q_{queue}") == [(None,)]:
        return None
    return int(harness.sql(f"SELECT count(*) FROM pgmq.q_{queue}")[0][0])


def _blocked(harness: Harness) -> list[tuple[object, ...]]:
    return harness.sql(
        "SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database() "
        "AND query LIKE '%%send_batch%%'"
    )


def _terminate_abandoned_sessions(harness: Harness) -> list[tuple[object, ...]]:
    """Terminate the blocked sessions of timed-out publishers, as the server does when it detects a disconnect."""
    return harness.sql(
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
        "WHERE wait_event_type = 'Lock' AND datname = current_database() "
        "AND query LIKE '%%send_batch%%' AND query_start < clock_timestamp() - interval '6 s'"
    )


def queue_deleted(harness: Harness) -> Expect:
    """Delete a queue after a worker declares it and before it publishes, while the consumer is suspended."""
    harness.open("projector", settings=NO_SWEEPS)
    harness.receive("TEA", 20)
    others = "authorize,allocate,label,hand_over,capture,deliver,notify,close"
    reader = harness.start_sweeper("--steps", others, name="reader")
    harness.start("worker", "--steps", "risk", name="first", points="before_announce:sleep(1.5)")
    harness.wait_until(lambda: harness.sql("SELECT count(*) FROM holders")[0][0] == 2)
    harness.submit([make_order("Q-1")])
    harness.wait_until(lambda: harness.count("RiskAssessed") == 1)
    harness.freeze(reader)
    with kombu.Connection(harness.settings["ORDERWRIGHT_BROKER_URL"]) as connection:
        connection.default_channel.queue_delete("ow_authorize")
    harness.wait_until(lambda: harness.reached("first", "before_announce") and _sent(harness), within_s=4)
    harness.thaw(reader)
    harness.await_idle(closed=1, within_s=IDLE_TIMEOUT_S)
    return Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1)


def _sent(harness: Harness) -> bool:
    """Return whether the queue exists again and contains a message."""
    with kombu.Connection(harness.settings["ORDERWRIGHT_BROKER_URL"]) as connection:
        try:
            return bool(connection.default_channel.queue_declare("ow_authorize", passive=True).message_count)
        except amqp.NotFound:
            return False


SCENARIOS = (queue_deleted, killed_after_wake_up, relay_killed, unreadable, confirm_timeout)
