"""Dashboard views for administrators: runtime settings, read models, users and the audit log."""

from typing import Any

from werkzeug import Response

from orderwright.application.pipeline.commands.result import EffectChanged
from orderwright.application.pipeline.ports.settings_store import StaleVersion
from orderwright.application.pipeline.queries.audit_log import AuditRecord
from orderwright.application.pipeline.settings.editor import Values, assign, differences, format_differences, remove
from orderwright.application.pipeline.settings.runtime_settings import setting_descriptions
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.confirmation import Preview, confirm
from orderwright.entrypoints.web.dashboard.form_parsing import required_reason
from orderwright.entrypoints.web.dashboard.reports import csv_download
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, Route, ViewResult

MAX_LOG_ENTRIES = 200


def settings(context: RequestContext) -> Page:
    """Show the live settings with their last change, and the lag of each read model."""
    runtime = context.runtime
    editor = runtime.live_settings.editor()
    revision = editor.current()
    values, origins = runtime.live_settings.effective(revision).live_values(), editor.origins(revision)
    rows: list[dict[str, Any]] = [
        {"name": name, "description": description, "value": values[name], "change": origins.get(name)}
        for name, description in setting_descriptions().items()
    ]
    return Page("settings.html", {"rows": rows, "models": runtime.queries.projection_status()})


def setting_form(context: RequestContext) -> Page:
    """Show the form that changes a live setting."""
    name, descriptions = context.request.form.get("name") or context.query_param("name") or "", setting_descriptions()
    if name not in descriptions:
        raise CommandRefused("the setting name is missing or unknown; select a setting from the list")
    live = context.runtime.live_settings
    values = live.effective(live.editor().current()).live_values()
    return Page("forms/setting.html", {"name": name, "description": descriptions[name], "value": values[name]})


def change_setting(context: RequestContext) -> ViewResult:
    """Override a live setting. An empty value removes the override."""
    editor, reason = context.runtime.live_settings.editor(), required_reason(context.request)
    name, text = (context.request.form.get(field, "").strip() for field in ("name", "value"))

    def edit(values: Values) -> Values:
        if text:
            return assign(values, name, text)
        return remove(values, name) if name in values else values

    def apply(version: int, summary: str) -> Redirect:
        try:
            editor.change(edit, who=context.user.actor, why=reason, expect=version)
        except StaleVersion:
            raise EffectChanged from None
        return Redirect(f"Saved. You confirmed: {summary}.", "settings")

    def dry_run() -> Preview | Redirect:
        try:
            current, values = editor.dry_run(edit)
        except CommandRefused as error:
            raise CommandRefused(str(error), field="value") from None
        if values == current.values:
            return Redirect(f"{name} already has this value.", "settings")
        summary = f"Change {format_differences(differences(current.values, values))}"
        return Preview(
            summary=summary,
            effect=current.version,
            warning="All processes apply the change within a second.",
            apply=lambda: apply(current.version, summary),
        )

    return confirm(context, "Settings", dry_run)


def users_and_audit_log(context: RequestContext) -> Page:
    """Show the dashboard users, the audit log and the personal data access log."""
    users, audit = context.runtime.web_users(), context.runtime.queries.audit_log
    data = {
        "users": users.all(),
        "actions": audit.actions(MAX_LOG_ENTRIES),
        "changes": audit.config_changes(MAX_LOG_ENTRIES),
        "accesses": users.data_access_log(MAX_LOG_ENTRIES),
    }
    return Page("users.html", data)


def export_audit_log(context: RequestContext) -> Response:
    """Download the whole audit log as CSV."""
    return csv_download("audit-log.csv", AuditRecord._fields, context.runtime.queries.audit_log.export())


ROUTES = (
    Route("/settings", "settings", Role.LOOK, settings),
    Route("/setting", "setting_form", Role.ADMINISTER, setting_form),
    Route("/setting", "setting", Role.ADMINISTER, change_setting, "POST", setting_form),
    Route("/users", "users", Role.ADMINISTER, users_and_audit_log),
    Route("/audit-log.csv", "export_audit_log", Role.ADMINISTER, export_audit_log),
)
