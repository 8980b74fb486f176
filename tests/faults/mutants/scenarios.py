"""Mutation test scenarios. Each runs real processes under one fault and returns the limits for the checker.

A scenario does not fail when a wait times out: it continues, and the checker decides.
"""

from collections.abc import Callable, Mapping

from tests.faults.mutants import clock_scenarios, golden_scenario, messaging_scenarios, refund_scenarios, step_scenarios
from tests.faults.mutants.harness import Harness, make_order
from tests.kit.checker.expect import Expect

Scenario = Callable[[Harness], Expect]
IDLE_TIMEOUT_S = 9.0
SLOW_COMMITS = """
    CREATE FUNCTION delay_commit() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN PERFORM pg_sleep(CASE WHEN random() < 0.25 THEN 0.4 ELSE 0 END); RETURN NULL; END $$;
    CREATE TRIGGER delay_commit AFTER INSERT ON events FOR EACH STATEMENT EXECUTE FUNCTION delay_commit()
"""
ALL_CLOSED = Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1, attempts=12)


def flaky_services(harness: Harness) -> Expect:
    """Lose responses, decline cards and delay commits."""
    harness.open(
        *("worker", "worker", "relay", "projector"),
        settings={"batch": "4", "attempts": "12"},
        hard_decline_share=0.1,
        faults={"drop_after": 0.25, "error_before": 0.05},
    )
    harness.receive("TEA", 100)
    harness.receive("CUP", 100)
    harness.sql(SLOW_COMMITS)
    lines = ((("TEA", 3, 1000),), (("TEA", 1, 990), ("CUP", 3, 2000)), (("CUP", 2, 333),))
    harness.submit([make_order(f"R-{number}", *lines[number % 3]) for number in range(12)], "--batch", "3")
    harness.await_idle(closed=12, within_s=IDLE_TIMEOUT_S)
    return Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1, attempts=12)


def cancelled(harness: Harness) -> Expect:
    """Cancel orders while their stock is allocated and the carrier is unavailable."""
    harness.open(
        "worker", "relay", "projector", settings={"attempts": "100"}, faults_of={"label": {"error_before": 1.0}}
    )
    harness.receive("TEA", 20)
    orders = [make_order(f"C-{number}") for number in range(4)]
    harness.submit(orders)
    harness.wait_until(lambda: harness.count("LabelStarted") >= len(orders))
    for order in orders[:2]:
        harness.cancel(order["order_id"])
    assert harness.simulator is not None
    harness.simulator.behave(faults_of={})
    harness.await_idle(closed=4, within_s=IDLE_TIMEOUT_S)
    return Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1, attempts=100)


def scarce_stock(harness: Harness) -> Expect:
    """Let two workers, each limited to two jobs at a time, compete for the last units of a SKU."""
    harness.open("worker", "worker", "relay", "projector", settings={"in_flight": "2"}, latency={"fixed_ms": 10})
    harness.receive("RARE", 9)
    orders = [make_order(f"S-{number}", ("RARE", 1, 700), policy="cancel-remainder") for number in range(20)]
    harness.submit(orders, "--batch", "1")
    harness.await_idle(closed=20, within_s=IDLE_TIMEOUT_S)
    return ALL_CLOSED


def concurrent_cancel(harness: Harness) -> Expect:
    """Cancel an order between a worker's decision and its write."""
    harness.open("relay", "projector")
    harness.receive("TEA", 20)
    harness.start("worker", name="slow", points="before_store_append:sleep(1.2)@2+;times=2")
    harness.submit([make_order("O-1")])
    harness.wait_until(lambda: harness.reached("slow", "before_store_append"))
    harness.cancel("O-1")
    harness.await_idle(closed=1, within_s=IDLE_TIMEOUT_S)
    return ALL_CLOSED


def projector_killed(harness: Harness) -> Expect:
    """Kill the projector after it applies a batch and before it advances the checkpoint."""
    harness.open("worker", "relay")
    harness.receive("TEA", 50)
    harness.submit([make_order(f"P-{number}") for number in range(5)])
    harness.wait_until(lambda: harness.count("OrderClosed") >= 3)
    dying = harness.start("projector", name="dying", points="before_checkpoint:kill@1")
    dying.wait(20)
    harness.start("projector")
    harness.await_idle(closed=5, within_s=IDLE_TIMEOUT_S)
    return ALL_CLOSED


def frozen_worker(harness: Harness) -> Expect:
    """Suspend a worker past its lease just before a write, and resume it while another worker has the job."""
    harness.open("relay", "projector", settings={"lease_s": "1"}, latency_of={"authorize": {"fixed_ms": 200}})
    harness.receive("TEA", 20)
    frozen = harness.start("worker", name="frozen", points="before_append:sleep(1.5)@3")  # the authorization's append
    harness.submit([make_order("F-1")])
    harness.wait_until(lambda: harness.reached("frozen", "before_append"))
    harness.freeze(frozen)
    first = _epoch(harness)
    assert harness.simulator is not None
    harness.simulator.behave(latency_of={"authorize": {"fixed_ms": 3000}, "inquire": {"fixed_ms": 3000}})
    harness.start("worker", name="second")
    harness.wait_until(lambda: _epoch(harness) not in (None, first))
    harness.await_observer()
    harness.thaw(frozen)
    harness.wait_until(lambda: harness.count("Authorized") == 1, within_s=8)
    harness.simulator.behave(latency_of={})
    harness.await_idle(closed=1, within_s=IDLE_TIMEOUT_S)
    return Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1, lease_s=1)


def _epoch(harness: Harness) -> int | None:
    rows = harness.sql("SELECT epoch FROM step_runs WHERE step = 'authorize'")
    return rows[0][0] if rows else None


def carrier_down(harness: Harness) -> Expect:
    """Fail every label request, and repeatedly kill the worker before the job exhausts its attempts."""
    harness.open("relay", "projector", settings={"attempts": "4"}, faults_of={"label": {"error_before": 1.0}})
    harness.receive("TEA", 20)
    harness.record({"planted": {"order_id": "H-1", "step": "label"}})
    harness.submit([make_order("H-1")])
    for generation in range(1, 5):
        worker = harness.start("worker", name=f"generation-{generation}")
        harness.wait_until(
            lambda generation=generation: (
                _label_attempts(harness) >= 3 * generation or bool(harness.sql("SELECT 1 FROM dead_letters"))
            ),
            10,
        )
        worker.kill()
    harness.start("worker")
    harness.await_idle(closed=0, within_s=IDLE_TIMEOUT_S)
    return Expect(quiet_within_s=IDLE_TIMEOUT_S - 1, attempts=4, crashes=5, errors=("dead letter",))


def outage(harness: Harness) -> Expect:
    """Fail the payment gateway temporarily. Two lightly loaded workers must both stop calling it."""
    harness.open(
        *("relay", "projector"),
        settings={"attempts": "12", "breaker_open_s": "3", "breaker_minimum_calls": "10", "in_flight": "4"},
        faults_of={"authorize": {"error_before": 1.0}, "inquire": {"error_before": 1.0}},
    )
    harness.receive("TEA", 50)
    harness.start("worker", name="one")
    harness.start("worker", name="two")
    harness.submit([make_order(f"A-{number}") for number in range(8)], "--batch", "1")
    harness.wait_until(lambda: bool(harness.sql("SELECT 1 FROM breaker_transitions WHERE after = 'open'")), within_s=8)
    harness.wait_until(
        lambda: harness.sql("SELECT count(*) FROM breaker_transitions WHERE after = 'open'")[0][0] > 1, within_s=8
    )
    assert harness.simulator is not None
    harness.simulator.behave(faults_of={})
    harness.await_idle(closed=8, within_s=IDLE_TIMEOUT_S)
    return Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1, attempts=12, blind_s=1.2)


def failed_capture(harness: Harness) -> Expect:
    """Use a single-capture gateway without configuring it, so that an operator must collect the second payment."""
    harness.open("worker", "relay", "projector", one_capture=True)
    harness.receive("TEA", 9)
    harness.submit([make_order("U-1", ("TEA", 1, 700), ("RARE", 1, 900))])
    harness.wait_until(lambda: harness.count("Captured") == 1)
    harness.receive("RARE", 1)
    harness.wait_until(lambda: harness.count("CaptureFailed") == 1)
    harness.collect("U-1")
    harness.await_idle(closed=1, within_s=IDLE_TIMEOUT_S)
    return ALL_CLOSED


def lost_label_purchases(harness: Harness) -> Expect:
    """Lose EasyPost's response after it has sold a label."""
    account = harness.start_easypost()
    account.auto_deliver = True
    account.faults["buy"] = ["drop_after", "carrier_timeout"]
    harness.open("worker", "relay", "projector", settings=account.settings("EAST"), warehouse=True)
    harness.receive("TEA", 20)
    harness.submit([make_order(f"E-{number}") for number in range(3)])
    harness.await_idle(closed=3, within_s=IDLE_TIMEOUT_S)
    return ALL_CLOSED


def killed_after_a_label_purchase(harness: Harness) -> Expect:
    """Kill a worker that has bought a label but not stored it. The next worker finishes the order."""
    harness.open("relay", "projector", label_bytes=26_000)
    harness.start("worker", name="buyer", points="after_label_purchase:kill")
    harness.receive("TEA", 20)
    harness.submit([make_order("L-1")])
    harness.wait_until(lambda: harness.reached("buyer", "after_label_purchase"))
    harness.start("worker")
    harness.await_idle(closed=1, within_s=IDLE_TIMEOUT_S)
    return ALL_CLOSED


def _label_attempts(harness: Harness) -> int:
    assert harness.simulator is not None
    return int(
        harness.simulator.rows("SELECT coalesce(max(attempts), 0) FROM requests WHERE operation = 'label'")[0][0]
    )


SCENARIOS: Mapping[str, Scenario] = {
    scenario.__name__: scenario
    for scenario in (
        *(
            flaky_services,
            cancelled,
            scarce_stock,
            concurrent_cancel,
            projector_killed,
            frozen_worker,
            carrier_down,
            lost_label_purchases,
            killed_after_a_label_purchase,
            outage,
            failed_capture,
        ),
        *messaging_scenarios.SCENARIOS,
        *clock_scenarios.SCENARIOS,
        *refund_scenarios.SCENARIOS,
        *step_scenarios.SCENARIOS,
        golden_scenario.everything,
    )
}
