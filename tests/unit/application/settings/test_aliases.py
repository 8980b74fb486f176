"""Test that setting names from earlier releases keep working in every source and in JSON output."""

import json
import os
import subprocess
import sys

import pytest

from orderwright.application.settings.loader import load, misspelled_variables
from orderwright.application.settings.runtime_settings import LiveSettings
from orderwright.application.settings.startup_settings import ALIASES
from orderwright.domain.errors import Misconfigured

RENAMED = [
    ("letters", "optional_emails", "placed,delayed"),
    ("forgotten_file", "erasure_log_file", "erased.jsonl"),
    ("former_master_key", "previous_master_key", "k" * 32),
    ("unpaid_rest", "unpaid_remainder", "cancel"),
    ("payment_answer_s", "payment_update_timeout_s", "7"),
    ("unheard_of_s", "assume_delivered_after_s", "8"),
    ("parcel_silence_s", "parcel_overdue_after_s", "9"),
]


@pytest.mark.parametrize(("old", "new", "value"), RENAMED)
def test_both_names_work_in_files_environment_and_flags(tmp_path, old, new, value):
    expected, _ = load({new: value}, environment={})
    assert expected != load(environment={})[0]
    file = tmp_path / "orderwright.toml"
    for name in (old, new):
        file.write_text(f'{name} = "{value}"')
        environment = {f"ORDERWRIGHT_{name.upper()}": value}
        assert load(environment={}, file=file)[0] == expected
        assert load(environment=environment)[0] == expected
        assert load({name: value}, environment={})[0] == expected
        assert misspelled_variables(environment) == {}


def test_old_name_of_a_secret_file_works(tmp_path):
    (tmp_path / "key").write_text("k" * 32)
    settings, _ = load(environment={"ORDERWRIGHT_FORMER_MASTER_KEY_FILE": str(tmp_path / "key")})
    assert settings.previous_master_key is not None
    assert settings.previous_master_key.get_secret_value() == "k" * 32


def test_precedence_applies_across_names():
    settings, origins = load({"letters": "placed"}, environment={"ORDERWRIGHT_OPTIONAL_EMAILS": "delayed"})
    assert (settings.optional_emails, origins["optional_emails"]) == (("placed",), "flag")


def test_both_names_in_one_source_must_agree():
    assert load({"letters": "placed", "optional_emails": "placed"}, environment={})[0].optional_emails == ("placed",)
    with pytest.raises(Misconfigured, match="different values; remove letters"):
        load({"letters": "placed", "optional_emails": "delayed"}, environment={})


def test_no_live_setting_is_renamed():
    """Aliases do not apply to stored revisions, which older releases also read during a rolling upgrade."""
    assert not set(ALIASES.values()) & set(LiveSettings.model_fields)


def test_config_show_json_has_both_names(tmp_path):
    environment = {**os.environ, **{f"ORDERWRIGHT_{old.upper()}": value for old, _, value in RENAMED}}
    command = [sys.executable, "-m", "orderwright", "config", "show", "--json"]
    output = subprocess.check_output(command, cwd=tmp_path, env=environment, text=True)
    values = json.loads(output)
    assert values["letters"] == ["placed", "delayed"]
    assert all(values[old] == values[new] for old, new, _ in RENAMED)
    assert "k" * 32 not in output
