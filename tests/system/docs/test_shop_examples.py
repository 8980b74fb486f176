"""Run the commands that import a shop export, and those that start the django-oscar example."""

import os
import shutil
import sys
from pathlib import Path

import pytest

from tests.kit.docs.page import Page, run, run_script
from tests.kit.paths import ROOT
from tests.kit.program import Program
from tests.kit.servers.ports import reserve_port

pytestmark = pytest.mark.night


def test_an_export_is_previewed_demonstrated_and_submitted(tmp_path, database):
    shutil.copy(ROOT / "tests/kit/imports/samples/shopify.csv", tmp_path / "orders_export.csv")
    preview, demo, submit = Page("docs/how-to/import-shop-exports.md").console_commands()
    program = Program(tmp_path, {})
    assert "#1051" in run(program, preview, code=4).out  # one order in the sample is invalid
    assert not (tmp_path / ".orderwright").exists(), "the dry run needs no database"
    assert "3 orders in" in run(program, demo).out
    run(program, submit, code=4, DATABASE_URL=database)
    assert "#1050" in (tmp_path / "rejected.csv").read_text(encoding="utf-8")
    assert "OrderPlaced" in run(program, "orders timeline '#1051'", DATABASE_URL=database).out


@pytest.mark.timeout(600)
def test_the_oscar_shop_starts_and_gets_its_stock_from_a_signed_webhook(tmp_path, empty_database):
    shutil.copytree(ROOT / "examples/oscar_shop", tmp_path, dirs_exist_ok=True)
    [script] = Page("examples/oscar_shop/README.md").blocks("sh")
    port = reserve_port()
    for documented, automated in {
        "postgresql:///shop": '"$SHOP"',
        "ORDERWRIGHT_OUTBOX_URL=$SHOP_DATABASE_URL": 'ORDERWRIGHT_OUTBOX_URL="$SHOP_DATABASE_URL"',
        "createsuperuser": "createsuperuser --no-input --username staff --email staff@shop.example",
        "8000": str(port),
        "--event '*'": "--event '*' >endpoint",
        "whsec_...": "$(grep -o 'whsec_[^ ]*' endpoint)",
        "dev &": f"dev --port {reserve_port()} >dev.log 2>&1 &",
        "runserver": f"runserver --noreload {port} >shop.log 2>&1 &",
    }.items():
        assert documented in script
        script = script.replace(documented, automated)
    check = (
        f"until curl -fsL http://127.0.0.1:{port}/ | grep '100 available'; do sleep 1; done\n"
        "orderwright webhooks test 1\n"
        "python -m django makemigrations shop --check"
    )
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    assert "In stock" in run_script(script + check, tmp_path, within_s=500, SHOP=empty_database, PATH=path).stdout
