"""Run the custom integration guide against the example services."""

import json
import os
import re
import shutil
import sys
from pathlib import Path

import pytest

from orderwright.application.pipeline.settings.loader import load
from tests.kit.docs.page import Page, run_script
from tests.kit.paths import ROOT
from tests.kit.servers.examplepay import PACKAGE
from tests.kit.servers.ports import reserve_port

PAGE = Page("docs/how-to/custom-integrations.md")


@pytest.mark.process
def test_openapi_export_works_and_both_examples_pass_the_conformance_checks(tmp_path: Path) -> None:
    if not (shutil.which("openssl") and shutil.which("curl")):
        pytest.skip("openssl or curl is not installed")
    for name in ("warehouse_service.py", "gift_cards.py"):
        shutil.copy(ROOT / "examples" / name, tmp_path)
    over_http, _, in_python = PAGE.blocks("sh")
    wait = "until curl -s http://127.0.0.1:8100; do read -t 0.2 <> <(:) || true; done\n"
    start, check = over_http.split("orderwright services check", 1)
    list_picks = 'curl -H "Authorization: Bearer $ORDERWRIGHT_SERVICE_TOKEN" http://127.0.0.1:8100/'
    chosen = "reference=$(python -c \"import json; print(min(json.load(open('before.json'))['to_pick']))\")"
    scan = f"{list_picks}scans/$reference -X POST"
    scanned = f"{list_picks} >before.json\n{chosen}\n{scan}\n{list_picks} >after.json\n"
    script = f"{start}{wait}orderwright services check{check}{scanned}{in_python}"
    script = script.replace("8100", str(reserve_port()))
    result = run_script(
        script.replace("PYTHONPATH=.", f"PYTHONPATH=.:{ROOT / 'src'}"),
        tmp_path,
        PATH=os.pathsep.join([str(tmp_path / "bin"), str(Path(sys.executable).parent), os.environ["PATH"]]),
    )
    assert "/warehouse/picks" in json.loads((tmp_path / "warehouse.json").read_text(encoding="utf-8"))["paths"]
    assert "fail" not in result.stdout
    assert result.stdout.count("Requests with an invalid token are rejected") == 2
    before, after = (
        json.loads((tmp_path / f"{name}.json").read_text("utf-8"))["to_pick"] for name in ("before", "after")
    )
    assert len(before.keys() - after.keys()) == 1
    assert "ok    A declined payment is a regular response" in result.stdout


@pytest.mark.process
def test_the_example_package_installs_and_passes_the_conformance_checks(tmp_path: Path) -> None:
    """Build the wheel without the network, and unpack it where only this test imports it."""
    shutil.copytree(PACKAGE, tmp_path / "examplepay")
    install = "(cd examplepay && python -m hatchling build -t wheel && python -m zipfile -e dist/*.whl ../site)"
    wait = "until (: </dev/tcp/127.0.0.1/8200) 2>/dev/null; do read -t 0.2 <> <(:) || true; done\n"
    script = PAGE.blocks("sh")[1].replace("pip install ./examplepay", install).replace("&\n", f"&\n{wait}")
    result = run_script(
        f"export PYTHONPATH={tmp_path / 'site'}:{ROOT / 'src'}\n" + script.replace("8200", str(reserve_port())),
        tmp_path,
        PATH=os.pathsep.join([str(tmp_path / "bin"), str(Path(sys.executable).parent), os.environ["PATH"]]),
    )
    assert len(re.findall("^ok ", result.stdout, re.MULTILINE)) == 19
    assert re.findall("^(?:skip|fail) +(.*)", result.stdout, re.MULTILINE) == [
        "Requests with an invalid token are rejected"
    ]


def test_the_example_package_imports_only_the_public_module() -> None:
    source = "".join(path.read_text(encoding="utf-8") for path in PACKAGE.glob("examplepay/*.py"))
    assert set(re.findall(r"(?:from|import) orderwright.*", source)) == {"from orderwright import adapters as ow"}


def test_documented_defaults_match_the_settings() -> None:
    defaults, _ = load(environment={})
    assert defaults.gateway_key_window_s == 86_400
    assert defaults.call_deadline_s == 5
    assert re.search(r"for a day \(`gateway_key_window_s`\)", " ".join(PAGE.text.split()))
    assert "5 seconds (`call_deadline_s`)" in PAGE.text
