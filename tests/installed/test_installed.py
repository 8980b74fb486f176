"""What a shop gets that installs Orderwright: one package, beside which its own go on as before, and which leaves nothing behind."""

import zipfile
from pathlib import Path

import pytest
from hatchling.builders.sdist import SdistBuilder
from hatchling.builders.wheel import WheelBuilder

from tests.installed import shops
from tests.installed.environment import Environment, write

ROOT = Path(__file__).parents[2]
FORMER_IMPORTS = """
import orderwright
from domain.errors import StoreUnavailable
from infrastructure.intake import Refusal
from workers.intake import Accepted, AlreadyKnown, Refused
from workers.producer import OrderProducer
for former in (StoreUnavailable, Refusal, Accepted, AlreadyKnown, Refused, OrderProducer):
    assert former is getattr(orderwright, former.__name__), former
"""

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("installed")]


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    (built,) = WheelBuilder(str(ROOT)).build(directory=str(tmp_path_factory.mktemp("wheel")))
    return Path(built)


@pytest.fixture(scope="module")
def installed(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Environment:
    environment = Environment(tmp_path_factory.mktemp("installed"))
    environment.install(wheel)
    return environment


def names(wheel: Path) -> set[str]:
    with zipfile.ZipFile(wheel) as archive:
        return {name for name in archive.namelist() if ".dist-info/" not in name}


def test_the_wheel_holds_one_package_with_all_its_data(wheel: Path) -> None:
    found = names(wheel)
    assert {name.split("/")[0] for name in found} == {"orderwright", "zz_orderwright_former_names.pth"}
    data = {
        f"orderwright/{path.relative_to(ROOT)}"
        for folder in ("domain", "application", "infrastructure", "workers", "entrypoints", "migrations")
        for path in (ROOT / folder).rglob("*")
        if path.suffix in {".sql", ".json", ".jsonl"}
    }
    assert len(data) > 20
    assert data <= found


def test_the_source_archive_makes_the_same_wheel(wheel: Path, tmp_path: Path) -> None:
    """It is what installers build from where there is no wheel; links have become folders in it."""
    import tarfile

    (archive,) = SdistBuilder(str(ROOT)).build(directory=str(tmp_path))
    with tarfile.open(archive) as packed:
        packed.extractall(tmp_path)
    (unpacked,) = (path for path in tmp_path.iterdir() if path.is_dir())
    (again,) = WheelBuilder(str(unpacked)).build(directory=str(tmp_path))
    assert names(Path(again)) == names(wheel)


def test_a_shop_with_packages_of_the_same_names_imports_its_own_and_ours(
    installed: Environment, tmp_path: Path
) -> None:
    shop = write(tmp_path, shops.OF_PACKAGES)
    assert installed.run("python", "shop.py", at=shop) == "domain.order OrderProducer its own its own its own\n"
    assert "Usage: orderwright" in installed.run("orderwright", "--help", at=shop)
    assert "Usage: orderwright" in installed.run("python", "-m", "orderwright", "--help", at=shop)


def test_a_shop_with_folders_of_the_same_names_sees_its_own_files_first(installed: Environment, tmp_path: Path) -> None:
    assert installed.run("python", "app.py", at=write(tmp_path, shops.OF_FOLDERS)) == "19.90 the shop\n"


def test_programs_written_for_the_former_names_find_the_same_objects(installed: Environment) -> None:
    installed.run("python", "-c", FORMER_IMPORTS)
    assert "Usage: orderwright" in installed.run("python", "-m", "workers", "--help")


def test_every_released_name_can_be_imported(installed: Environment) -> None:
    lines = Path(__file__).with_name("public_names.txt").read_text(encoding="utf-8").splitlines()
    exports = [line.split(": ") for line in lines if not line.startswith("#")]
    imports = [f"from {module} import {name}" for module, names in exports for name in names.split()]
    assert len(imports) > 300
    installed.run("python", "-c", "\n".join(imports))


@pytest.mark.parametrize("module", ["orderwright.workers.simulator", "orderwright.workers.simulator.stripe"])
def test_released_simulator_commands_still_run(installed: Environment, module: str) -> None:
    assert "--port-file" in installed.run("python", "-m", module, "--help")


def test_importing_the_package_loads_nothing_of_it(installed: Environment) -> None:
    loaded = "import sys; before = set(sys.modules); import orderwright; print(*sorted(set(sys.modules) - before))"
    assert installed.run("python", "-c", loaded) == "orderwright\n"


def test_an_uninstall_leaves_the_packages_of_a_shop_alone(wheel: Path, tmp_path: Path) -> None:
    environment = Environment(tmp_path)
    (shop,) = WheelBuilder(str(write(tmp_path / "source", shops.INSTALLED))).build(directory=str(tmp_path))
    for what in (wheel, shop):
        environment.install(what)
    assert environment.run("python", "-m", "teashop.sell") == "domain.order\n"
    assert "Usage: orderwright" in environment.run("orderwright", "--help")
    environment.uninstall("orderwright")
    assert environment.run("python", "-m", "teashop.sell") == "domain.order\n"
    assert not list(tmp_path.rglob("*orderwright*former*"))


def test_the_main_job_runs_from_the_wheel_in_an_empty_folder(installed: Environment) -> None:
    assert "830 orders" in installed.run("orderwright", "demo", "--workers", "1", within_s=180)
