"""Model-based tests of the PostgreSQL store. Uses few examples, because each step takes several round trips."""

from contextlib import closing
from functools import partial
from itertools import count

import psycopg

from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.store_state_machine import Harness, run_store_machine
from tests.kit.postgres.stores import age


def test_random_operation_sequences_match_the_model(database: str) -> None:
    numbers = count()

    with closing(PostgresStore(database)) as store:

        def make_harness() -> Harness:
            with psycopg.connect(database) as connection:
                connection.execute("DELETE FROM step_runs")
            return Harness(store=store, advance=partial(age, database), prefix=f"p{next(numbers)}-")

        run_store_machine(make_harness, max_examples=20, stateful_step_count=20)
