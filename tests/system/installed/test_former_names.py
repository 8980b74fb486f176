"""The shop's own `domain`, `infrastructure` and `workers` take precedence over our former top-level names."""

from pathlib import Path

import pytest

from tests.system.installed.environment import Environment, write

SHOP_MODULES = {"domain/errors.py": "OWNER = 'shop'\n", "workers/producer.py": "OWNER = 'shop'\n"}
INIT_FILES = {"domain/__init__.py": "", "workers/__init__.py": ""}
IMPORTS = """
import domain.errors, workers.producer
owners = f"{domain.errors.OWNER} {workers.producer.OWNER}"
"""
# An editable install by setuptools adds such a finder, before or after ours.
IMPORT_HOOK = """
import sys
from importlib.machinery import PathFinder

class Finder:
    def find_spec(self, name, path=None, target=None):
        return PathFinder.find_spec(name, [sys.argv[1]]) if path is None else None

sys.meta_path.insert(sys.meta_path.index(PathFinder) + int(sys.argv[2]), Finder())
"""

pytestmark = [pytest.mark.process, pytest.mark.xdist_group("installed")]


@pytest.mark.parametrize("position", ["1", "99"], ids=["before ours", "after ours"])
def test_packages_of_an_import_hook_take_precedence(installed: Environment, tmp_path: Path, position: str) -> None:
    shop = write(tmp_path, SHOP_MODULES | INIT_FILES)
    assert installed.run("python", "-c", f"{IMPORT_HOOK}{IMPORTS}print(owners)", str(shop), position) == "shop shop\n"


@pytest.mark.parametrize("init_files", [INIT_FILES, {}], ids=["regular", "namespace"])
def test_a_rule_imports_the_packages_of_its_directory(installed: Environment, tmp_path: Path, init_files) -> None:
    """The working directory is not on the import path at first, as under the `orderwright` command."""
    shop = write(tmp_path, {"rules.py": IMPORTS, **SHOP_MODULES, **init_files})
    program = f"""
import os
from orderwright.application.user_code import import_object
os.chdir({str(shop)!r})
print(import_object("rules:owners"))
"""
    assert installed.run("python", "-P", "-c", program) == "shop shop\n"


def test_an_unrelated_directory_does_not_hide_a_former_name(installed: Environment, tmp_path: Path) -> None:
    shop = write(tmp_path, {"domain/zone.txt": ""})
    program = "from domain.errors import StoreUnavailable; print(StoreUnavailable.__module__)"
    assert installed.run("python", "-c", program, at=shop) == "orderwright.domain.errors\n"


def test_a_regular_package_receives_none_of_our_modules(installed: Environment, tmp_path: Path) -> None:
    program = "from importlib.util import find_spec; print(find_spec('domain.errors'))"
    assert installed.run("python", "-c", program, at=write(tmp_path, INIT_FILES)) == "None\n"
