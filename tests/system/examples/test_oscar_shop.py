"""Run the django-oscar example's scenarios in their own process, because Django's configuration is global."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.kit.paths import ROOT


def test_the_oscar_shop_submits_orders_and_receives_their_status(tmp_path, postgres_server, empty_database):
    project = shutil.copytree(ROOT / "examples/oscar_shop/shop", tmp_path / "shop").parent
    (project / "media").mkdir()
    shutil.copy(Path(__file__).with_name("oscar_shop_scenarios.py"), project / "test_shop.py")
    environment = {
        "SHOP_DATABASE_URL": empty_database,
        "DJANGO_SETTINGS_MODULE": "shop.settings",
        "ORDERWRIGHT_TEST_DATABASE_URL": postgres_server.dsn,
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }
    result = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "orderwright.testing", "--tb=short", f"--basetemp={project / 'temp'}"],
        cwd=project,
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
    )
    assert result.returncode == 0, result.stdout + result.stderr
