"""Check that the generated reference pages match the code."""

import pytest

from tools.reference.__main__ import DIRECTORY, GENERATORS, render


@pytest.mark.parametrize("name", GENERATORS)
def test_generated_page_is_up_to_date(name: str) -> None:
    committed = (DIRECTORY / name).read_text(encoding="utf-8")
    assert committed.splitlines() == render(name).splitlines(), "run `make reference`"
