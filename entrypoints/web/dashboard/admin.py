"""Read-only administration views: live settings, read models, users and the audit log."""

from typing import Any

from orderwright.application.settings.live import setting_descriptions
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

MAX_LOG_ENTRIES = 200


def settings(context: RequestContext) -> Page:
    """Show the live settings with their last change, and the lag of each read model."""
    runtime, editor = context.services.runtime, context.services.settings
    revision = editor.current()
    values, origins = runtime.live_settings.effective(revision).live_values(), editor.origins(revision)
    rows: list[dict[str, Any]] = [
        {"name": name, "description": description, "value": values[name], "change": origins.get(name)}
        for name, description in setting_descriptions().items()
    ]
    return Page("settings.html", {"rows": rows, "models": runtime.queries.projection_status()})


def users_and_audit_log(context: RequestContext) -> Page:
    """Show the dashboard users, the audit log and the personal data access log."""
    users, audit = context.services.users, context.services.runtime.queries.audit_log
    data = {
        "users": users.all(),
        "actions": audit.actions(MAX_LOG_ENTRIES),
        "changes": audit.config_changes(MAX_LOG_ENTRIES),
        "accesses": users.data_access_log(MAX_LOG_ENTRIES),
    }
    return Page("users.html", data)
