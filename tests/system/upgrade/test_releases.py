"""The upgrade tests notice a clone without the history of the releases."""

import pytest

from tests.system.upgrade.releases import checkout_release


@pytest.mark.parametrize(("ci", "outcome"), [("true", pytest.fail.Exception), ("", pytest.skip.Exception)])
def test_a_missing_release_fails_in_ci_and_is_skipped_elsewhere(tmp_path, monkeypatch, ci, outcome):
    monkeypatch.setenv("CI", ci)
    with pytest.raises((pytest.fail.Exception, pytest.skip.Exception), match="not in the history") as raised:
        checkout_release("0" * 40, tmp_path, {})
    assert raised.type is outcome
