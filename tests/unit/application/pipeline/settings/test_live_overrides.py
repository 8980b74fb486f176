"""Test validating live settings and merging them over the startup settings."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.pipeline.ports.settings_store import Revision
from orderwright.application.pipeline.settings.editor import assign
from orderwright.application.pipeline.settings.runtime_settings import (
    OVERRIDABLE,
    EffectiveSettings,
    LiveSettings,
    effective,
    setting_descriptions,
    validate_overrides,
)
from orderwright.application.pipeline.settings.startup_settings import RetrySettings, Settings
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.jobs import Step

STARTUP = Settings.model_validate({})


@pytest.mark.parametrize("name", OVERRIDABLE)
def test_live_setting_has_the_same_bounds_as_its_startup_setting(name: str) -> None:
    live_field, startup_field = (
        LiveSettings.model_json_schema()["properties"][name],
        Settings.model_json_schema()["properties"][name],
    )
    [bounds] = [variant for variant in live_field["anyOf"] if variant != {"type": "null"}]
    meta = {"default", "title", "description"}
    assert {key: value for key, value in startup_field.items() if key not in meta} == bounds
    assert live_field["description"] == startup_field["description"]


def test_empty_revision_keeps_the_startup_settings() -> None:
    startup = Settings.model_validate({"attempts": 3, "batch": 7})
    current = effective(startup, Revision())
    assert current == EffectiveSettings(settings=startup, rates={})


def test_revision_overrides_only_its_own_settings() -> None:
    startup = Settings.model_validate({"attempts": 3, "batch": 7})
    values: Any = {"attempts": 5, "paused": ["label"], "rates": {"payment": 20}, "intake_open": False}
    current = effective(startup, Revision(version=4, values=values))
    assert current.settings == startup.model_copy(update={"attempts": 5})
    assert (current.version, set(current.paused), current.rates, current.intake_open) == (
        4,
        {Step.LABEL},
        {"payment": 20.0},
        False,
    )


def test_retry_rule_overrides_only_its_own_fields() -> None:
    startup = Settings.model_validate(
        {"retries": {"payment": RetrySettings(attempts=20, backoff_cap_s=300.0), "mail": RetrySettings(attempts=2)}}
    )
    current = effective(
        startup, Revision(version=1, values={"retries": {"payment": {"attempts": 3}, "risk": {"attempts": 4}}})
    )
    assert current.settings.retries == {
        "payment": RetrySettings(attempts=3, backoff_cap_s=300.0),
        "mail": RetrySettings(attempts=2),
        "risk": RetrySettings(attempts=4),
    }


@pytest.mark.parametrize(
    ("values", "problem"),
    [
        ({"attempts": 500}, "attempts: Input should be less than or equal to 100"),
        ({"attempts": "5"}, "attempts: Input should be a valid integer"),
        ({"attempts": True}, "attempts: Input should be a valid integer"),
        ({"intake_open": 0}, "intake_open: Input should be a valid boolean"),
        ({"paused": ["lable"]}, "paused.0: Input should be 'risk'"),
        ({"rates": {"bank": 5}}, "rates.bank: unknown external service"),
        ({"rates": {"payment": 0}}, "rates.payment: Input should be greater than or equal to 0.1"),
        ({"retries": {"bank": {}}}, "retries.bank: unknown service or step"),
        ({"retries": {"payment": {"attempts": 0}}}, "retries.payment.attempts: Input should be greater"),
        ({"backof_s": 1}, "backof_s: there is no such setting; did you mean backoff_s?"),
        ({"database_url": "x"}, "database_url: cannot be changed at runtime"),
        ({"optional_emails": "placed"}, "optional_emails: cannot be changed at runtime"),
        ({"attempts": 0, "batch": 0}, "attempts: .*; batch: "),
        ({"backoff_s": 10, "backoff_cap_s": 5}, r"backoff_s: 10 must not exceed backoff_cap_s \(5\)"),
        ({"backoff_s": 61}, r"backoff_s: 61 must not exceed backoff_cap_s \(60\)"),
        ({"breaker_open_cap_s": 1}, r"breaker_open_s: 2 must not exceed breaker_open_cap_s \(1\)"),
        ({"retries": {"payment": {"backoff_s": 301}}}, "retries.payment.backoff_s: 301 must not exceed"),
    ],
)
def test_invalid_value_is_rejected_with_field_and_reason(values: Any, problem: str) -> None:
    with pytest.raises(CommandRefused, match=problem):
        validate_overrides(STARTUP, values)


def test_errors_do_not_reveal_secrets() -> None:
    with pytest.raises(CommandRefused) as raised:
        validate_overrides(STARTUP, {"attempts": "hunter2", "database_url": "postgresql://u:hunter2@h/d"})
    assert "hunter2" not in str(raised.value)


def test_inconsistent_startup_settings_do_not_block_unrelated_changes() -> None:
    inconsistent = Settings.model_validate({"backoff_s": 100, "backoff_cap_s": 50})
    assert validate_overrides(inconsistent, {"batch": 5}) == {"batch": 5}


def test_empty_values_are_not_stored() -> None:
    assert validate_overrides(
        STARTUP, {"attempts": None, "rates": {}, "retries": {"mail": {}}, "paused": ["label"]}
    ) == {"paused": ["label"]}


@given(
    st.fixed_dictionaries(
        {},
        optional={
            "attempts": st.integers(1, 100),
            "retry_share": st.floats(0, 1),
            "paused": st.lists(st.sampled_from([step.value for step in Step])),
            "rates": st.dictionaries(st.sampled_from(["payment", "mail"]), st.floats(0.1, 100_000)),
            "intake_open": st.booleans(),
        },
    )
)
def test_validation_is_idempotent(values: dict[str, Any]) -> None:
    stored = validate_overrides(STARTUP, values)
    assert validate_overrides(STARTUP, stored) == stored
    assert effective(STARTUP, Revision(version=1, values=stored)) == effective(
        STARTUP, Revision(version=1, values=values)
    )


@pytest.mark.parametrize("name", setting_descriptions())
def test_the_error_of_an_invalid_value_has_a_valid_example(name: str) -> None:
    with pytest.raises(CommandRefused) as refusal:
        validate_overrides(STARTUP, {name: "many"})
    example = str(refusal.value).partition(f"(example for {name}: ")[2].removesuffix(")")
    assert name in validate_overrides(STARTUP, assign({}, name, example))
