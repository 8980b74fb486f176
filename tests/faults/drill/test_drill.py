"""A short version of `make drill`, without RabbitMQ, whose cluster is slow to start.

It checks that all Orderwright processes work with three etcd members and three PostgreSQL hosts, and that no order is
lost when the etcd leader, a worker or the primary fails.
"""

import os
import shutil

import pytest

from tests.faults.drill.__main__ import main

pytestmark = [
    pytest.mark.process,
    pytest.mark.timeout(600),
    pytest.mark.xdist_group("cluster"),
]


@pytest.mark.skipif(
    os.environ.get("ORDERWRIGHT_TEST_DRILL") != "1" or shutil.which("etcd") is None,
    reason="takes several minutes; requires etcd and ORDERWRIGHT_TEST_DRILL=1",
)
def test_node_failures_lose_no_order() -> None:
    faults = ["--only", "cut", "--target", "member", "worker-3", "host"]
    assert main(["--broker", "pgmq", "--orders", "60", "--hold", "3", *faults]) == 0
