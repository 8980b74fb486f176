"""What holds for the whole installation, to look at: read models, live settings, and the people who come here."""

from datetime import datetime
from typing import Any, NamedTuple

from orderwright.application.settings.editor import told
from orderwright.application.settings.live import known_names
from orderwright.domain.keys import decode_id
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

SHOWN = 200
SETTINGS_SHOWN = 50


class Change(NamedTuple):
    """Of the installation, by a person."""

    at: datetime
    who: str
    what: str
    why: str


def settings(visit: RequestContext) -> Page:
    """Settings that may change while all runs, who set them and why; and how far the read models are."""
    runtime, changes = visit.desk.runtime, visit.desk.settings
    now = changes.now()
    values, origins = runtime.live.effective(now).shown(), changes.origins(now)
    rows: list[dict[str, Any]] = [
        {"name": name, "about": about, "value": values[name], "change": origins.get(name)}
        for name, about in known_names().items()
    ]
    return Page("settings.html", {"rows": rows, "models": runtime.storage.projections().status()})


def people(visit: RequestContext) -> Page:
    """Who may come here, who decided what, and who has opened whose personal data."""
    users, decisions = visit.desk.users, visit.desk.runtime.views.queries().decisions(SHOWN)
    data = {
        "users": users.all(),
        "decisions": [(decision, *_about(decision.stream)) for decision in decisions],
        "changes": _changes(visit),
        "openings": users.openings(SHOWN),
    }
    return Page("people.html", data)


def _changes(visit: RequestContext) -> list[Change]:
    """What people did to services and settings, the latest first."""
    forced = [one for one in visit.desk.breakers.history(None, SHOWN) if one.who]
    breakers = [Change(one.at, one.who, f"{one.dependency}: {one.before} to {one.after}", one.why) for one in forced]
    settings = [
        Change(change.at, change.who, told(differences), change.why)
        for change, differences in visit.desk.settings.history(SETTINGS_SHOWN)
    ]
    return sorted([*breakers, *settings], reverse=True)


def _about(stream: str) -> tuple[str, str]:
    """What a stream is of, and its name there."""
    kind, _, name = stream.partition("-")
    if kind == "fulfillment":
        name = name.rpartition("+")[0]
    return ("order" if kind in {"payment", "process", "fulfillment"} else kind), decode_id(name)
