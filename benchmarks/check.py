"""Performance regression check. Exits with status 1 if a ratio exceeds its limit.

The machine may be slow or busy, so the check compares measurements from the same run, mostly of CPU time. It uses the
best of three interleaved rounds and generous limits. The `--spoil` option verifies the check itself by making every
insert into the preloaded database scan thousands of events.

The ratios compare a large store with an empty one, a backorder with a new order, and an order with a single commit.
The others come from short runs of `benchmarks.custom_steps`, `checkout`, `growth` and `reconcile`. Those of `checkout`
are the longest, and have two rounds. They store label files, and a further case without them gives their cost.

Meanwhile, the empty installation of `benchmarks.idle` runs. Its counts, the provider requests of
`benchmarks.waiting`, the work per order of `benchmarks.counts` and the statements of `benchmarks.replay` do not depend
on the speed of the machine. Neither do the round trips of `benchmarks.remote_replay` and `benchmarks.doctor`.
`benchmarks.checkout_wait.counts` guards a checkout's place beside a file, and the statements per callback.
"""

import argparse
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass

import psycopg

from benchmarks import checkout, counts, growth, idle, waiting
from benchmarks.backorders import measure_backorders
from benchmarks.checkout_wait import counts as checkout_wait_counts
from benchmarks.custom_steps import measure_steps
from benchmarks.doctor import doctor_round_trips
from benchmarks.flow import Case, Figures, fresh_database, measure, process_orders
from benchmarks.machine import describe
from benchmarks.machine_baselines import commits
from benchmarks.preloaded_database import NEXT_ORDER_NUMBER, add_past_and_today, preloaded_database
from benchmarks.reconcile import reconcile_cpu_s
from benchmarks.remote_replay import locked_round_trips
from benchmarks.replay.installation import installation as replay_installation

ROUNDS = 3
ORDERS = 400
PRELOADED_EVENTS = 60_000
COMMITS_S = 2.0
CHECKOUT_ORDERS = 1_000
CHECKOUT_ROUNDS = 2
OLDER_ORDERS, TODAYS_ORDERS = 4_000, 200
REPLAY_ORDERS = 5_000  # too few for a child process, whose statements would not be counted
REPLAY_BOUNDS = {"built_in": 9, "per_order": 8, "per_order_with_get": 8}
IDLE_WARMUP_S, IDLE_S = 40, 60
SLOW_TRIGGER = """
    CREATE FUNCTION scan_events() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN PERFORM count(data) FROM (SELECT data FROM events LIMIT 5000) AS older; RETURN NEW; END $$;
    CREATE TRIGGER scan_events BEFORE INSERT ON events FOR EACH ROW EXECUTE FUNCTION scan_events()"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Ratio:
    """A measured ratio or count, and its upper bound."""

    name: str
    value: float
    bound: float


def measure_ratios(*, spoil: bool) -> list[Ratio]:
    case = Case(name="", orders=ORDERS)
    empty = list[Figures]()
    preloaded = list[Figures]()
    backorder_costs = list[float]()
    with preloaded_database(PRELOADED_EVENTS) as store:
        if spoil:
            with psycopg.connect(store) as connection:
                connection.execute(SLOW_TRIGGER)
        for number in range(ROUNDS):
            backorder_costs.append(sum(measure_backorders(case).cost_us))
            empty.append(measure(case))
            preloaded.append(process_orders(store, case, NEXT_ORDER_NUMBER + number * ORDERS))
    cost = _cost(empty)
    _, commit_us = commits(COMMITS_S)
    slowdown = max(result.flow_per_s for result in empty) / max(result.flow_per_s for result in preloaded)
    with fresh_database() as dsn:
        instant, outage = measure_steps(dsn, orders=ORDERS, rounds=ROUNDS)
    return [
        Ratio(
            name=f"CPU time per order, {PRELOADED_EVENTS:,} preloaded events / none",
            value=_cost(preloaded) / cost,
            bound=1.5,
        ),
        Ratio(name=f"elapsed time, {PRELOADED_EVENTS:,} preloaded events / none", value=slowdown, bound=2.5),
        Ratio(name="CPU time per order, backorder / new order", value=min(backorder_costs) / cost, bound=1.5),
        Ratio(name="CPU time per order / per single-row commit", value=cost / commit_us, bound=25),
        Ratio(name="CPU time per order, instant custom step / none", value=instant.cpu_time, bound=1.5),
        Ratio(name="elapsed time of other orders, custom step down / up", value=1 / outage.throughput, bound=2.5),
    ]


def checkout_ratios() -> list[Ratio]:
    """Detect the loss of shared commits, without which 64 clients reach a third of the rate of a file.

    Also detect expensive label files.
    """
    cases = checkout.cases(CHECKOUT_ORDERS)
    selected = [cases[name] for name in ("file-no-labels", "file", "64", "flash")]
    rounds = [[checkout.measure(case).result.server_cpu_ms for case in selected] for _ in range(CHECKOUT_ROUNDS)]
    no_labels, file, clients, flash = map(min, zip(*rounds, strict=True))
    return [
        Ratio(name="CPU time per order, label files / none", value=file / no_labels, bound=1.5),
        Ratio(name="CPU time per order, 64 HTTP clients / file", value=clients / file, bound=2.0),
        Ratio(name="CPU time per order, flash sale / 64 HTTP clients", value=flash / clients, bound=1.5),
    ]


def growth_ratios() -> list[Ratio]:
    """A scan of the whole log would read twenty times as many events."""
    with fresh_database() as small, fresh_database() as large:
        add_past_and_today(small, older=0, today=TODAYS_ORDERS)
        add_past_and_today(large, older=OLDER_ORDERS, today=TODAYS_ORDERS)
        _, without, with_older = zip(*growth.compare(small, large, rounds=3), strict=True)
        reconcile = reconcile_cpu_s(large) / reconcile_cpu_s(small)
    older = f"{OLDER_ORDERS:,} older orders / none"
    return [
        Ratio(name=f"CPU time of one day's queries, {older}", value=sum(with_older) / sum(without), bound=2.0),
        Ratio(name=f"CPU time of reconcile --since, {older}", value=reconcile, bound=2.5),
    ]


def idle_counts(installation: idle.Installation) -> list[Ratio]:
    """The limits allow for the pools, which are still shrinking after the start."""
    time.sleep(IDLE_WARMUP_S)
    cost = installation.measure(IDLE_S)
    return [
        Ratio(name="idle: statements per second", value=cost.statements.total() / cost.seconds, bound=7),
        Ratio(name="idle: new database sessions in a minute", value=cost.sessions.total(), bound=5),
        Ratio(name="idle: connections", value=cost.connections.total(), bound=19),
        Ratio(name="idle: Stripe reads in a minute", value=cost.stripe_reads, bound=3),
    ]


def timed_results(*, spoil: bool) -> list[Ratio]:
    with ThreadPoolExecutor(1) as background, ExitStack() as stack:
        idle_results = background.submit(idle_counts, idle.Installation(stack, orders=0))
        return [*measure_ratios(spoil=spoil), *checkout_ratios(), *growth_ratios(), *idle_results.result()]


def waiting_counts() -> list[Ratio]:
    polled = waiting.measure(has_webhook=False)
    notified = waiting.measure(has_webhook=True)
    return [
        Ratio(name="waiting parcel: carrier requests per day, without a webhook", value=polled.carrier, bound=30),
        Ratio(name="waiting parcel: carrier requests per day, with a webhook", value=notified.carrier, bound=6),
        Ratio(name="waiting parcel: Stripe reads per day", value=polled.stripe, bound=3),
    ]


def order_counts() -> list[Ratio]:
    measured = counts.measure()
    return [Ratio(name=name, value=measured[name], bound=bound) for name, bound in counts.BOUNDS.items()]


def checkout_and_callback_counts() -> list[Ratio]:
    measured = checkout_wait_counts.measure()
    return [Ratio(name=name, value=measured[name], bound=bound) for name, bound in checkout_wait_counts.BOUNDS.items()]


def replay_counts() -> list[Ratio]:
    """A query for each `batch.get` would add hundreds of statements per 1,000 events."""
    results = []
    with replay_installation(REPLAY_ORDERS) as ours:
        for case, bound in REPLAY_BOUNDS.items():
            events = ours.count_events(handled_only=case != "built_in")
            value = 1000 * ours.measure(case).statements / events
            results.append(Ratio(name=f"replay of {case}: statements per 1,000 events", value=value, bound=bound))
    return results


def round_trip_counts() -> list[Ratio]:
    return [
        Ratio(name="replay: round trips under a model's exclusive locks", value=locked_round_trips(), bound=40),
        Ratio(name="doctor: round trips with open orders and a custom step", value=doctor_round_trips(), bound=400),
    ]


def _cost(results: list[Figures]) -> float:
    return min(result.worker_us + result.postgres_us for result in results)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(prog="python -m benchmarks.check", description=__doc__)
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--spoil", action="store_true", help="inject a regression; the check must then fail")
    choice.add_argument("--counts", action="store_true", help="omit the ratios and the idle installation")
    options, started = parser.parse_args(), time.monotonic()
    with fresh_database() as dsn:
        sys.stdout.write("".join(f"{line}\n" for line in describe(dsn)))
    results = [] if options.counts else timed_results(spoil=options.spoil)
    results += waiting_counts()
    results += order_counts()
    results += checkout_and_callback_counts()
    results += replay_counts()
    results += round_trip_counts()
    for ratio in results:
        status = "ok" if ratio.value <= ratio.bound else "TOO HIGH"
        sys.stdout.write(f"{ratio.name:66}{ratio.value:>7.2f}  at most {ratio.bound:>4}  {status}\n")
    sys.stdout.write(f"took {time.monotonic() - started:.0f} s\n")
    sys.exit(any(ratio.value > ratio.bound for ratio in results))


if __name__ == "__main__":
    main()
