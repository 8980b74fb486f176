"""An interrupted bulk retry of dead letters reports its progress and prints a command that resumes it."""

import re
import shlex
import signal

import psycopg

from tests.kit.program import Program
from tests.kit.waiting import await_that

INSERT_DEAD_LETTERS = """INSERT INTO dead_letters (kind, reason, origin, body, body_size, body_sha256, headers)
SELECT 'message', 'gone', 'ow_orders', convert_to(n::text, 'UTF8'), length(n::text), n::text,
    '{"content-type": "application/json"}'
FROM generate_series(1, 60) AS n"""
RETRIED = "SELECT count(*) FROM dead_letters WHERE state = 'retried'"
EVENTS = "SELECT count(*), count(DISTINCT stream) FROM events WHERE type = 'MessageRetried'"


def test_interrupted_retry_can_be_resumed_with_the_printed_command(program: Program, database: str) -> None:
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute(INSERT_DEAD_LETTERS)

        def retried() -> int:
            [(count,)] = connection.execute(RETRIED).fetchall()
            return int(count)

        arguments = ("dlq", "retry", "--all-matching", "reason~gone", "--reason", "it's back", "--rate", "8/s", "--yes")
        with program.running(*arguments) as running:
            await_that(lambda: retried() > 0, within_s=60)
            result = running.stop(signal.SIGINT)
        assert result.code == 130
        progress = re.search(r"retry: (\d+) of 60 dead letters processed, 0 skipped", result.err)
        assert progress is not None, result.err
        done = retried()
        assert 0 < int(progress[1]) == done < 60
        command = re.search(r"to resume: orderwright (.*)", result.err)
        assert command is not None, result.err
        resumed = program.call(*[word.replace("8/s", "1000/s") for word in shlex.split(command[1])], "--yes")
        assert f"{60 - done} of {60 - done} dead letters processed" in resumed.err
        assert connection.execute(EVENTS).fetchall() == [(60, 60)]
