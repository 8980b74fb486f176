"""Health checks for paused steps and closed intake, which an operator can forget to resume."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.ports.settings_store import Change
from orderwright.application.pipeline.settings.editor import SettingsEditor
from orderwright.application.pipeline.settings.runtime_settings import EffectiveSettings
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.process.core.jobs import Step, StepQueueStats

MAX_WAIT = timedelta(hours=4)


def examine(
    live: EffectiveSettings,
    *,
    editor: Callable[[], SettingsEditor],
    queues: Callable[[], Sequence[StepQueueStats]],
    now: datetime,
) -> Iterator[Finding]:
    """Report each pause. One that has delayed work for `MAX_WAIT` gets a second finding, which raises an alert."""
    if live.intake_open and not live.paused:
        return
    changes = _last_changes(editor)
    if live.paused:
        yield from _paused_steps(live.paused, queues(), changes.get("paused"))
    if not live.intake_open:
        yield from _closed_intake(changes.get("intake_open"), now)


def _last_changes(open_editor: Callable[[], SettingsEditor]) -> Mapping[str, Change]:
    try:
        editor = open_editor()
        return editor.origins(editor.current())
    except StoreUnavailable:  # another check reports this, and the cached pause stays in effect
        return {}


def _paused_steps(
    paused: frozenset[Step], queues: Sequence[StepQueueStats], change: Change | None
) -> Iterator[Finding]:
    waiting = [queue for queue in queues if queue.step in paused and queue.due]
    jobs = ", ".join(format_count(queue.due, f"{queue.step} job") for queue in waiting) or "no jobs"
    why = f"{', '.join(sorted(paused))}: paused{_attribution(change)}; {jobs} waiting"
    fix = "resume the steps with `orderwright settings unset paused --reason ...`"
    yield Finding.warn("paused steps", why, fix=fix)
    if overdue := [queue.step for queue in waiting if queue.oldest_due_s >= MAX_WAIT.total_seconds()]:
        why = f"jobs of these paused steps have waited for over four hours: {', '.join(overdue)}"
        yield Finding.warn("long pause", why, fix=fix)


def _closed_intake(change: Change | None, now: datetime) -> Iterator[Finding]:
    """Refused orders wait at their senders and cannot be counted, so the age of the closure decides."""
    fix = "accept orders again with `orderwright settings unset intake_open --reason ...`"
    yield Finding.warn("intake", f"not accepting new orders: closed{_attribution(change)}", fix=fix)
    if change and now - change.at >= MAX_WAIT:
        yield Finding.warn("long intake closure", "order intake has been closed for over four hours", fix=fix)


def _attribution(change: Change | None) -> str:
    return f" since {change.at:%Y-%m-%d %H:%M} UTC by {change.who}: {change.why}" if change else ""
