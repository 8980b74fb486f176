"""K31 finds a card number anywhere in a log, but not in the request IDs that etcd logs."""

import pytest

from tests.kit.checker.evidence import Evidence
from tests.kit.checker.expect import Expect
from tests.kit.checker.logs_and_resources import no_secret_is_logged

NUMBER = "4111111111111111110"  # 19 digits that pass the Luhn check


@pytest.mark.parametrize(
    ("line", "findings"),
    [
        (f'{{"sent-request-id":{NUMBER},"received-request-id":{NUMBER}}}', 0),
        (f'{{"sent-request-id":{NUMBER},"key":"{NUMBER}"}}', 1),
        (f'{{"request_id":{NUMBER}}}', 1),
    ],
)
def test_only_the_request_ids_of_etcd_are_exempt(line, findings):
    evidence = Evidence({"dead_letters": []}, logs={"one.log": [line]})
    assert len(list(no_secret_is_logged(evidence, Expect()))) == findings
