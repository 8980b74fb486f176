"""What holds for the whole installation, to look at: read models, live settings, and the people who come here."""

from typing import Any

from orderwright.application.settings.live import known_names
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

SHOWN = 200


def settings(visit: RequestContext) -> Page:
    """Settings that may change while all runs, who set them and why; and how far the read models are."""
    runtime, changes = visit.desk.runtime, visit.desk.settings
    now = changes.now()
    values, origins = runtime.live.effective(now).shown(), changes.origins(now)
    rows: list[dict[str, Any]] = [
        {"name": name, "about": about, "value": values[name], "change": origins.get(name)}
        for name, about in known_names().items()
    ]
    return Page("settings.html", {"rows": rows, "models": runtime.queries.projection_status()})


def people(visit: RequestContext) -> Page:
    """Who may come here, who decided what, and who has opened whose personal data."""
    users, audit = visit.desk.users, visit.desk.runtime.queries.audit_log
    data = {
        "users": users.all(),
        "decisions": audit.actions(SHOWN),
        "changes": audit.config_changes(SHOWN),
        "openings": users.openings(SHOWN),
    }
    return Page("people.html", data)
