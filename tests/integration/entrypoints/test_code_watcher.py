"""Which changes on a real file system count as changes to the shop's code."""

import shutil
from contextlib import closing

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.code_watcher import CodeWatcher, code_directories


def save(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


@pytest.fixture
def changes(tmp_path):
    """The changes of a watcher whose watches are set up."""
    with closing(CodeWatcher([tmp_path], data_dir=tmp_path / "state").changes(lambda: False)) as changes:
        early = save(tmp_path / "early.py")
        assert next(changes) == [early]
        yield changes


def test_data_environments_and_other_files_are_ignored(changes, tmp_path):
    environments = ["py/pyvenv.cfg", "py/bin/tool.py", "conda/conda-meta/history", "conda/lib/os.py"]
    others = ["state/a.py", "lib/site-packages/a.py", "node_modules/a.py", ".git/a.py", ".#steps.py", "dev.log"]
    for name in environments + others:
        save(tmp_path / name)
    code = save(tmp_path / "steps.py")
    assert next(changes) == [code]


def test_a_package_is_watched_when_it_is_created_replaced_and_moved_away(changes, tmp_path):
    module = tmp_path / "shop/erp/steps.py"
    for size in range(6):
        if size == 3:
            shutil.rmtree(tmp_path / "shop")
        save(module, "#" * size)
        assert next(changes) == [module]
    (tmp_path / "shop").rename(tmp_path / ".trash")
    assert next(changes) == [module]


def test_packages_outside_the_working_directory_are_found_without_importing_them(tmp_path, monkeypatch):
    package = save(tmp_path / "source/unimportable_shop/__init__.py", "(").parent
    monkeypatch.syspath_prepend(package.parent)
    monkeypatch.chdir(save(tmp_path / "work/file").parent)
    monkeypatch.setenv("PYTHONPATH", "../shared")
    settings, _ = load({"hold_rule": "unimportable_shop.rules:hold", "warehouse_rule": "missing:rule"}, environment={})
    assert code_directories(settings) == {package, tmp_path / "work", tmp_path / "shared"}
