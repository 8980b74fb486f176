"""Print the stored events and jobs that a release cannot read, as a JSON list. The argument is the database URL.

The tests run this file as a script in the release's source tree, so it must not import from `tests`.
"""

import json
import sys

import psycopg

from orderwright.domain.errors import Poison
from orderwright.domain.process.core import job_meanings
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.infrastructure.serialization import codec

JOBS = """
    SELECT step, part, ordinal FROM step_runs
    UNION SELECT data->>'step', (data->>'part')::integer, (data->>'ordinal')::integer
    FROM events WHERE type IN ('StepSucceeded', 'StepFailed')"""


def unreadable(connection):
    for name, schema, data, meta in connection.execute("SELECT type, schema, data::text, meta::text FROM events"):
        try:
            codec.decode(name, schema, data)
            codec.decode_meta(meta)
        except (Poison, ValueError) as error:
            yield str(error)
    for step, part, ordinal in connection.execute(JOBS):
        if step not in list(Step):
            yield f"the step {step} is unknown"
        elif step == Step.NOTIFY and job_meanings.decode(JobKey("", Step.NOTIFY, part, ordinal)) is None:
            yield f"the email {ordinal} is unknown"


if __name__ == "__main__":
    with psycopg.connect(sys.argv[1]) as database:
        json.dump(sorted(set(unreadable(database))), sys.stdout)
