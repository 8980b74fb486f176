"""An import error names the line of the shop's code that a developer has to correct."""

import pytest

from orderwright.application.back_office.custom_steps.definition import load_steps
from orderwright.domain.errors import Misconfigured


@pytest.mark.parametrize(
    "line",
    ["def (", "  indented", "import absent", "json.loads('')", "pytest.approx({1})", "CustomStep('a', before='never')"],
)
def test_the_location_is_in_the_shops_file_and_not_in_a_library(line, tmp_path, monkeypatch):
    path = tmp_path / "broken_steps.py"
    path.write_text(f"import json, pytest\nfrom orderwright import CustomStep\n{line}\n")
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(Misconfigured) as caught:
        load_steps(["broken_steps:step"])
    assert str(caught.value).endswith(f"({path}, line 3)")


def test_a_missing_module_has_no_location():
    with pytest.raises(Misconfigured, match=r"No module named 'absent'$"):
        load_steps(["absent:step"])
