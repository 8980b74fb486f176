"""Failover to a replica that lacks the latest commits.

Acknowledged orders in those commits are lost. The checker reports them, and `orderwright reconcile` lists their
payments as unknown. The gateway keeps its idempotency keys and repeated work uses the same keys, so no customer is
charged twice. With synchronous replication nothing is lost.
"""

import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from random import Random

import pytest

from tests.kit.checker.evidence import Evidence
from tests.kit.checker.verdict import Verdict
from tests.kit.deployment.deployment import NO_MANUAL_REVIEW, Deployment, DeploymentConfig
from tests.kit.deployment.load import Order, Submission, make_orders
from tests.kit.servers.postgres_pair import PrimaryAndReplica

ORDERS = 40
BEHAVIOR = {**NO_MANUAL_REVIEW, "reject_share": 0.0, "hard_decline_share": 0.0, "faults": {"drop_after": 0.03}}
SETTLE_S = 90
PROGRESS = r"reading (payments|events): \d+ of \d+\n"
"""Progress lines on stderr, which can be interleaved anywhere in the JSON output."""

pytestmark = [pytest.mark.night, pytest.mark.xdist_group("cluster"), pytest.mark.timeout(300)]


def plain_orders(prefix: str) -> list[Order]:
    """Return orders without the scarce SKU, so that shipments do not depend on processing order."""
    orders = make_orders(3 * ORDERS, prefix=prefix, rng=Random(7))
    return [order for order in orders if all(line["sku"] != "RARE" for line in order["lines"])][:ORDERS]


def submit(shop: Deployment, orders: list[Order]) -> None:
    Submission(shop.command_line, shop.history, orders, shop.folder, rate=500).finish()


@contextmanager
def open_pair_shop(directory: Path, pair: PrimaryAndReplica) -> Iterator[Deployment]:
    plan = DeploymentConfig(dsn=pair.dsn, settings={"ORDERWRIGHT_LEASE_S": "3"}, behaviour=BEHAVIOR)
    shop = Deployment(directory, pair.primary, Random(3), plan)
    try:
        shop.start()
        shop.stock_up(orders=3 * ORDERS)
        yield shop
    except BaseException:
        shop.save_evidence()
        raise
    finally:
        shop.close()


def captures(evidence: Evidence) -> Counter[str]:
    return Counter(row["key"] for row in evidence.ledger_rows("captures"))


def lost_orders(verdict: Verdict) -> set[str]:
    [findings] = [judgement.findings for judgement in verdict.results if judgement.name == "K1"]
    return {order_id for order_id, _ in findings}


def differences(shop: Deployment) -> list[dict[str, str]]:
    """Return the discrepancies that `orderwright reconcile` lists."""
    output = re.sub(PROGRESS, "", shop.command_line.read("reconcile", "--json", "--patience", "0"))
    return list(json.loads(output[output.index("[") : output.rindex("]") + 1]))


def fail_over(shop: Deployment, pair: PrimaryAndReplica, orders: Sequence[Order]) -> None:
    """Fail over while orders are in progress and after some have been paid."""
    shop.await_progress(placed=len(orders), closed=len(orders) - ORDERS + ORDERS // 4)
    pair.kill_primary()
    pair.promote()


def test_asynchronous_failover_reports_lost_orders_and_never_captures_twice(
    tmp_path: Path, pair: PrimaryAndReplica
) -> None:
    kept, lost, after = plain_orders("KEPT"), plain_orders("LOST"), plain_orders("AFTER")
    with open_pair_shop(tmp_path, pair) as shop:
        submit(shop, kept)
        shop.await_progress(placed=ORDERS, closed=1)
        pair.await_replica()
        pair.cut_replica()
        submit(shop, lost)
        fail_over(shop, pair, [*kept, *lost])
        submit(shop, after)
        shop.run_until_idle(within_s=SETTLE_S)
        check_data_loss(shop, {order["order_id"] for order in lost})

        submit(shop, lost)
        shop.run_until_idle(within_s=SETTLE_S)
        _, verdict = shop.run_checker()
        assert verdict.valid, verdict.as_text()
        assert differences(shop) == [], "resubmitted orders must match their existing payments"


def check_data_loss(shop: Deployment, missing: set[str]) -> None:
    evidence, verdict = shop.run_checker()
    assert lost_orders(verdict) == missing, "exactly the orders accepted after replication stopped are lost"
    assert verdict.counts["closed"] == 2 * ORDERS, "all other orders must close"
    charged = {row["order_id"] for row in evidence.ledger_rows("captures")} & missing
    assert charged, "the test requires a capture among the lost commits"
    listed = differences(shop)
    assert charged <= {difference["order_id"] for difference in listed if difference["kind"] == "unknown here"}
    assert {difference["order_id"] for difference in listed} <= missing, (
        "all other orders must match the gateway's ledger"
    )
    assert set(captures(evidence).values()) == {1}, "each key must be captured once despite retries"


def test_synchronous_failover_loses_no_acknowledged_order(tmp_path: Path, pair: PrimaryAndReplica) -> None:
    pair.primary.alter(synchronous_standby_names="*", synchronous_commit="remote_apply")
    orders = plain_orders("SAFE")
    with open_pair_shop(tmp_path, pair) as shop:
        submit(shop, orders)
        fail_over(shop, pair, orders)
        shop.run_until_idle(within_s=SETTLE_S)
        _, verdict = shop.run_checker()
        assert verdict.valid, verdict.as_text()
        assert verdict.counts["closed"] == ORDERS
        assert differences(shop) == []
