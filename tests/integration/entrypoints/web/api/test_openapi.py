"""Check the HTTP API against its OpenAPI document with schemathesis."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from orderwright.application.back_office.api.routes import OPERATIONS
from orderwright.domain import outside
from orderwright.domain.errors import Poison
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.dead_letters import create_dead_letters
from tests.kit.shop.pipeline import drive
from tests.kit.web.api_server import api_server

# A request that matches the schema can still break a business rule, such as the rule that the amounts add up.
CONFIG = """
[checks.positive_data_acceptance]
expected-statuses = ["2xx", "404", "409", "422", "431"]
[checks.negative_data_rejection]
expected-statuses = ["4xx"]
"""
EXISTING_IDS = """
[parameters]
"path.order_id" = "closed"
"path.dead_letter_id" = 1
"path.number" = 1
"""


@pytest.mark.parametrize(
    ("phases", "examples", "ids"),
    [
        pytest.param("examples,fuzzing", 2, EXISTING_IDS, id="short"),
        pytest.param("coverage", 1, EXISTING_IDS, marks=pytest.mark.night, id="boundary values"),
        pytest.param("fuzzing", 25, "", marks=pytest.mark.night, id="long"),
    ],
)
def test_schemathesis_finds_no_failure(shop, database, tmp_path, phases, examples, ids):
    create_dead_letters(shop, outside.AssessRisk, Poison("nonsense"), "failed")
    shop.place("closed")
    drive(shop, lambda: shop.closed("closed"), wake_ready_jobs=True)
    catch_up(database)
    (tmp_path / "schemathesis.toml").write_text(CONFIG + ids)
    with api_server(database) as api:
        command = [
            *(Path(sys.executable).with_name("schemathesis"), "run", f"{api.url}/api/v1/openapi.json"),
            *(f"--header=Authorization: Bearer {api.token}", "--checks=all", f"--phases={phases}"),
            *(f"--max-examples={examples}", "--generation-deterministic", "--suppress-health-check=all", "--no-shrink"),
        ]
        environment = os.environ | {"NO_PROXY": "127.0.0.1", "NO_COLOR": "1", "PYTHONHASHSEED": "0"}
        result = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    assert f"Tested: {len(OPERATIONS)}" in result.stdout
