"""The shop's code can still use the parts of a library that Orderwright does not import."""

import subprocess
import sys

import pytest

PROGRAM = """
import sys
from orderwright.entrypoints.optional_imports import import_pgmq

{setup}
import_pgmq()
assert "pgmq" in sys.modules and not sys.modules.get("sqlalchemy")
import pgmq
from pgmq import *
assert not hasattr(pgmq, "missing")
print(*(client and client.__module__ for client in (SQLAlchemyPGMQueue, pgmq.SQLAlchemyAsyncPGMQueue)))
"""


@pytest.mark.parametrize(
    ("setup", "expected"),
    [
        # `make test` does not install SQLAlchemy.
        pytest.param("", "pgmq.sqlalchemy_queue pgmq.sqlalchemy_async_queue", marks=pytest.mark.slow),
        ("sys.modules['sqlalchemy'] = None", "None None"),
    ],
    ids=["with SQLAlchemy", "without SQLAlchemy"],
)
def test_pgmq_loads_its_sqlalchemy_clients_on_first_use(setup: str, expected: str) -> None:
    output = subprocess.check_output([sys.executable, "-c", PROGRAM.format(setup=setup)], text=True, timeout=60)
    assert output.strip() == expected
