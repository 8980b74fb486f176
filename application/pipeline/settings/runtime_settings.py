"""Validate live (runtime-changeable) settings and merge them over a process's startup settings.

A live setting overrides the startup setting of the same name and has the same valid range. Some live settings have no
startup equivalent. These let operators pause pipeline steps, set rate limits and stop accepting orders. Validation does
not convert types: for example, it rejects `true` where a number is expected.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from typing import Annotated, Any

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, ValidationError, create_model
from pydantic_core import PydanticCustomError

from orderwright.application.pipeline.ports.settings_store import Revision, Value
from orderwright.application.pipeline.settings.startup_settings import RetrySettings, Settings
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.job_dependencies import BUILT_IN_DEPENDENCIES

OVERRIDABLE = (
    "attempts",
    "backoff_s",
    "backoff_cap_s",
    "give_up_after_s",
    "retries",
    "retry_share",
    *(name for name in Settings.model_fields if name.startswith("breaker_")),
    "call_threads",
    "batch",
    "in_flight",
    "sweep_s",
)
DELAYS_AND_CAPS = (("backoff_s", "backoff_cap_s"), ("breaker_open_s", "breaker_open_cap_s"))
_EXAMPLES = {"paused": ["label"], "rates": {"payment": 20}, "intake_open": True, "retries": {"risk": {"attempts": 3}}}
"""Valid values for error messages. The other settings use their default."""


def _validate_service(name: str) -> str:
    if name not in BUILT_IN_DEPENDENCIES:
        services = ", ".join(BUILT_IN_DEPENDENCIES)
        raise PydanticCustomError("unknown", "unknown external service; use one of {services}", {"services": services})
    return name


def _unique_sorted(steps: tuple[Step, ...]) -> tuple[Step, ...]:
    return tuple(sorted(set(steps)))


class _LiveOnlySettings(BaseModel):
    """Settings that exist only as live settings."""

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True, defer_build=True)

    paused: Annotated[tuple[Step, ...], AfterValidator(_unique_sorted)] | None = Field(
        None, description="processing steps to pause; their jobs wait without using up retry attempts"
    )
    rates: (
        dict[Annotated[str, AfterValidator(_validate_service)], Annotated[float, Field(ge=0.1, le=100_000)]] | None
    ) = Field(None, description="rate limit per service, in jobs per second across all workers, e.g. rates.payment=20")
    intake_open: bool | None = Field(
        None, description="set to false to stop accepting orders; accepted orders continue"
    )


def _optional(name: str) -> tuple[Any, Any]:
    """Return an optional copy of a `Settings` field, with the same bounds."""
    field = Settings.model_fields[name]
    annotation: Any = field.annotation
    bounded = Annotated[annotation, *field.metadata] if field.metadata else annotation
    return bounded | None, Field(None, description=field.description)


LiveSettings = create_model(
    "LiveSettings", __base__=_LiveOnlySettings, **{name: _optional(name) for name in OVERRIDABLE}
)  # type: ignore[call-overload]


@dataclass(frozen=True, slots=True, kw_only=True)
class EffectiveSettings:
    """The settings in effect: startup settings overridden by one revision of the live settings."""

    version: int = 0
    settings: Settings
    paused: frozenset[Step] = frozenset()
    rates: Mapping[str, float]
    intake_open: bool = True

    def live_values(self) -> dict[str, Any]:
        """Return the effective value of every live setting as JSON-compatible data."""
        live_only = {"paused": sorted(self.paused), "rates": dict(self.rates), "intake_open": self.intake_open}
        return {**self.settings.model_dump(mode="json", include=set(OVERRIDABLE), exclude_none=True), **live_only}


def effective(startup: Settings, revision: Revision) -> EffectiveSettings:
    """Apply a revision to the startup settings. Raise `CommandRefused` if it is invalid for this release."""
    live = _parse(revision.values)
    shared = {name: value for name in OVERRIDABLE if (value := getattr(live, name)) is not None}
    if "retries" in shared:
        shared["retries"] = _merged(startup.retries, shared["retries"])
    return EffectiveSettings(
        version=revision.version,
        settings=startup.model_copy(update=shared),
        paused=frozenset(live.paused or ()),
        rates=dict(live.rates or {}),
        intake_open=live.intake_open is not False,
    )


def _merged(startup: Mapping[str, RetrySettings], live: Mapping[str, RetrySettings]) -> dict[str, RetrySettings]:
    """Merge retry rules. A live rule overrides only the fields that it sets."""
    changed = {
        name: startup.get(name, RetrySettings()).model_copy(update=rule.model_dump(exclude_none=True))
        for name, rule in live.items()
    }
    return {**startup, **changed}


def validate_overrides(startup: Settings, values: Mapping[str, Value]) -> dict[str, Value]:
    """Validate live settings and return the document to store. Raise `CommandRefused` listing every invalid field.

    The values must also be consistent with the startup settings of the process that makes the change.
    """
    live = _parse(values)
    problems = list(_cap_violations(live, effective(startup, Revision(values=values)).settings))
    if problems:
        raise CommandRefused(f"settings: {'; '.join(problems)}")
    stored: dict[str, Value] = live.model_dump(mode="json", exclude_none=True)
    return _pruned(stored)


def _pruned(values: dict[str, Value]) -> dict[str, Value]:
    """Remove empty objects recursively."""
    pruned = {name: _pruned(value) if isinstance(value, dict) else value for name, value in values.items()}
    return {name: value for name, value in pruned.items() if value != {}}


def setting_descriptions() -> dict[str, str]:
    """Return the description of each live setting, by name."""
    return {name: field.description or "" for name, field in sorted(LiveSettings.model_fields.items())}


def _parse(values: Mapping[str, Value]) -> Any:  # noqa: ANN401 - the model is created dynamically
    try:
        return LiveSettings.model_validate_json(json.dumps(values), strict=True)
    except ValidationError as error:
        problems = "; ".join(_format_error(detail) for detail in error.errors(include_input=False, include_url=False))
        raise CommandRefused(f"settings: {problems}") from None


def _format_error(error: Mapping[str, Any]) -> str:
    name = ".".join(str(part) for part in error["loc"] if part != "[key]")
    if error["type"] != "extra_forbidden":
        setting = error["loc"][0]
        example = json.dumps(_EXAMPLES.get(setting) or Settings.model_fields[setting].default)
        return f"{name}: {error['msg'].removeprefix('Value error, ')} (example for {setting}: {example})"
    if name in Settings.model_fields:
        return f"{name}: cannot be changed at runtime; set it in the environment or orderwright.toml and restart"
    suggestions = get_close_matches(name, LiveSettings.model_fields, n=1)
    return f"{name}: there is no such setting{f'; did you mean {suggestions[0]}?' if suggestions else ''}"


def _cap_violations(live: Any, settings: Settings) -> Iterator[str]:  # noqa: ANN401 - see `_parse`
    """Yield an error for each initial delay that the live settings would put above its cap."""
    for low, high in DELAYS_AND_CAPS:
        if getattr(live, low) is not None or getattr(live, high) is not None:
            yield from _check_cap(low, getattr(settings, low), getattr(settings, high), high)
    for name in live.retries or {}:
        rule = settings.retries[name]
        delay, cap = rule.backoff_s or settings.backoff_s, rule.backoff_cap_s or settings.backoff_cap_s
        yield from _check_cap(f"retries.{name}.backoff_s", delay, cap, f"retries.{name}.backoff_cap_s")


def _check_cap(name: str, low: float, high: float, cap_name: str) -> Iterator[str]:
    if low > high:
        yield f"{name}: {low:g} must not exceed {cap_name} ({high:g})"
