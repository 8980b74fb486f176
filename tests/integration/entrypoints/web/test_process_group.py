"""`orderwright web --workers 2`: two processes serve one port."""

import json
import os
import re
import signal

import pytest
import urllib3

from orderwright.application.support.diagnostics import heartbeat_probes
from tests.kit.corpus import document
from tests.kit.program import Program
from tests.kit.servers.postgres import ACCEPT_DATA_LOSS_ENV
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process


def test_the_second_process_serves_requests_is_restarted_and_stops_with_the_first(database, tmp_path):
    run, port = tmp_path / "run", tmp_path / "port"
    program = Program(tmp_path, {**ACCEPT_DATA_LOSS_ENV, "DATABASE_URL": database, "ORDERWRIGHT_RUNTIME_DIR": str(run)})
    token = program.call("tokens", "create", "shop", "--scope", "submit").out.strip()

    def second_pid(other_than=None):
        file = run / "web-2.heartbeat"
        await_that(lambda: file.exists() and not file.read_text().startswith(f"{other_than} "), within_s=60)
        return int(file.read_text().split()[0])

    with program.running("web", "--serve=api,dashboard", "--workers=2", "--port=0", f"--port-file={port}") as first:
        killed = second_pid()
        os.kill(killed, signal.SIGKILL)
        second = second_pid(other_than=killed)
        await_that(lambda: heartbeat_probes.main(["ready", "--runtime-dir", str(run)]) == 0)
        [key] = re.findall(r"\?key=([\w-]+)", first.log.read_text())
        first.process.send_signal(signal.SIGSTOP)
        with urllib3.HTTPConnectionPool("127.0.0.1", int(port.read_text()), retries=False, timeout=30) as pool:
            headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
            assert pool.urlopen("POST", "/api/v1/orders", json.dumps(document()), headers).status == 201
            assert pool.urlopen("GET", "/orders", headers={"Cookie": f"orderwright-key={key}"}).status == 200
        first.process.send_signal(signal.SIGCONT)
        assert first.stop().code == 0
    with pytest.raises(ProcessLookupError):
        os.kill(second, 0)
    assert list(run.iterdir()) == []
