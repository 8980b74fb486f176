"""Check the settings in `docs/operations/cluster.md`."""

from orderwright.application.pipeline.settings.loader import load
from tests.kit.docs.page import Page

PAGE = Page("docs/operations/cluster.md")


def test_example_settings_are_valid() -> None:
    block, _etcd = PAGE.blocks("ini")
    environment = dict(line.split("=", 1) for line in block.splitlines())
    _, origins = load(environment=environment)
    documented = {name for name, origin in origins.items() if origin == "environment"}
    assert len(documented) == len(environment), "each line is a setting"
