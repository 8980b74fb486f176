"""What a real worker logs about the shop's own code."""

import json

import pytest

from tests.kit.checker.decryption import MASTER_KEY
from tests.kit.program import order_line
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process


@pytest.mark.usefixtures("without_master_key")
@pytest.mark.parametrize("is_development", [True, False])
def test_a_steps_lines_appear_but_its_exceptions_message_only_in_development(
    program, simulator, tmp_path, is_development
):
    program.environment |= {
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_CUSTOM_STEPS": "tests.system.e2e.logging_step:step",
    }
    if is_development:
        del program.environment["DATABASE_URL"]
    else:
        program.environment["ORDERWRIGHT_MASTER_KEY"] = MASTER_KEY
    orders = tmp_path / "orders.jsonl"
    orders.write_bytes(order_line(0))
    assert program.call("submit", str(orders)).code == 0
    with program.running("worker", ORDERWRIGHT_LOG_LEVEL="debug") as process:
        await_that(lambda: "job will be retried" in process.log.read_text(), within_s=60, interval_s=0.1)
        log = process.log.read_text()
    entries = [json.loads(line) for line in log.splitlines() if line.endswith("}")]
    assert next(entry["extra"] for entry in entries if entry["event"] == "booking the order") == {"ledger_id": 7}
    loggers = {entry.get("logger") for entry in entries if entry["level"] in {"debug", "info"}}
    assert loggers == {None, "tests.system.e2e.logging_step"}
    with_message = {entry["event"] for entry in entries if "unknown cost center" in str(entry)}
    assert with_message == ({"custom code raised an exception", "a call failed"} if is_development else set())
