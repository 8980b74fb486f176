"""The phrases that say what a job does."""

import pytest

from orderwright.application.pipeline.queries.job_descriptions import describe_job, describe_key
from orderwright.domain.process import Template
from orderwright.domain.process.core.jobs import JobKey, Step


@pytest.mark.parametrize(
    ("step", "part", "ordinal", "description"),
    [
        (Step.NOTIFY, 0, 3_000_001, "email about refund 1"),
        (Step.NOTIFY, 2, 1, "email that parcel 2 has shipped"),
        (Step.NOTIFY, 0, 4_000_024, "email the label for return 2"),
        (Step.VOID, 0, 1, "void the authorization"),
        (Step.VOID, 1, 2, "approve an automatic refund"),
        (Step.CANCEL, 2, 3, "apply edit 3"),
        (Step.DELIVER, 2, 1, "track a parcel (parcel 2)"),
        (Step.DELIVER, 2, 1_004, "check the label of parcel 2"),
        (Step.EXPIRE, 3, 1_000, "time out a custom step (parcel 1)"),
    ],
)
def test_a_job_says_what_it_does(step, part, ordinal, description):
    assert describe_job(None, JobKey("o1", step, part, ordinal)) == description


def test_an_unknown_key_is_described_by_its_step():
    assert describe_job(None, JobKey("o1", Step.NOTIFY, 0, 4_000_019)) == "email the customer"
    assert describe_job(None, JobKey("o1", Step.CANCEL, 9, 1)) == "process the cancellation or edit"
    assert describe_key("engrave", 0, 1) == "run the job engrave"


@pytest.mark.parametrize("step", Step)
def test_every_kind_of_job_has_a_description(step):
    bases = [0, 1_000_000, 1_500_000, *(base for name, base in vars(Template).items() if name.isupper())]
    keys = [JobKey("o1", step, part, base + offset) for part in range(4) for base in bases for offset in range(20)]
    assert all(describe_job(None, key) for key in keys)
