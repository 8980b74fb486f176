"""Preview an irreversible dashboard action, and apply the action after the operator confirms the preview.

The browser submits the form twice, and the server stores nothing in between:

1. In the first request, the `confirmed` field is empty. The server returns the preview page.
2. In the second request, `confirmed` is a hash of the previewed changes. The server applies those changes.

For backward compatibility, the server applies the action immediately if the form has no `confirmed` field.
"""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from hashlib import sha256

from orderwright.application.commands.command import Command
from orderwright.application.commands.result import CommandResult, Effect, EffectChanged, Status, StockChange
from orderwright.domain.errors import CommandRefused
from orderwright.domain.money_formatting import format_money
from orderwright.domain.values import Units
from orderwright.entrypoints.web.dashboard.form_parsing import idempotency_key
from orderwright.entrypoints.web.dashboard.request_context import Page, Redirect, RequestContext, ViewResult

TIMES = "\N{MULTIPLICATION SIGN}"
MAX_INLINE_LINES = 3
_NOT_APPLIED = {
    Status.TOO_LATE: "Too late: all units have already shipped.",
    Status.NO_CHANGE: "There was nothing to do.",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Preview:
    """The result of a dry run. `apply` raises `EffectChanged` if the action would no longer have this `effect`."""

    summary: str
    effect: object
    apply: Callable[[], Redirect]
    details: Sequence[str] = ()
    sections: Sequence[tuple[str, str]] = ()
    """Pairs of a title and its text."""
    warning: str = "This cannot be undone."

    @property
    def digest(self) -> str:
        return sha256(ascii((self.summary, self.effect)).encode()).hexdigest()


def confirm(context: RequestContext, subject: str, dry_run: Callable[[], Preview | Redirect]) -> ViewResult:
    """Apply the action if its current effect is the confirmed one. Otherwise show the review page."""
    form, preview = context.request.form, dry_run()
    if isinstance(preview, Preview) and form.get("confirmed") in {None, preview.digest}:
        with suppress(EffectChanged):
            return preview.apply()
        preview = dry_run()
    if isinstance(preview, Redirect):
        return preview
    changed = form.get("confirmed") != ""
    fields = {**form.to_dict(), "confirmed": preview.digest, "summary": preview.summary}
    data = {"subject": subject, "preview": preview, "changed": changed, "fields": fields}
    return Page("confirm.html", data, 409 if changed else 200)


def confirm_command(  # noqa: PLR0913 - one argument per part of the review page
    context: RequestContext,
    command: Command,
    success: Redirect,
    *,
    subject: str,
    action: str = "",
    warning: str = "",
    details: Sequence[str] = (),
    explain: Callable[[Effect], Iterable[tuple[str, str]]] | None = None,
    is_final: bool = True,
    repeat: CommandRefused | None = None,
) -> ViewResult:
    """Run a command after confirmation. `action` starts the summary, for example `Cancel {units}`.

    `explain` returns the preview's `sections`. `repeat` is raised if a new form repeats a command that has its own
    idempotency key, such as a delivery ID.
    """
    if "confirmed" not in context.request.form:
        return run_command(context, command, success, action)
    key = idempotency_key(context.request)

    def dry_run() -> Preview | Redirect:
        result = context.services.handler.execute(command, actor=context.user.actor, key=key, dry_run=True)
        if repeat and result.status is Status.DUPLICATE and not context.request.form["confirmed"]:
            raise repeat
        if not result.applied:
            return _report(context, result, success, action)
        effect, has_many_lines = result.effect, len(result.effect.units) > MAX_INLINE_LINES
        return Preview(
            summary=describe(effect, action),
            effect=effect,
            details=[*(_unit_texts(effect.units) if has_many_lines and not explain else ()), *details],
            sections=list(explain(effect)) if explain else (),
            warning=f"{warning}{_notice(result)}{' This cannot be undone.' if is_final else ''}".strip(),
            apply=lambda: run_command(context, command, success, action, effect),
        )

    return confirm(context, subject, dry_run)


def run_command(
    context: RequestContext, command: Command, success: Redirect, action: str = "", expect: Effect | None = None
) -> Redirect:
    """Run a command once per form, and add its effect to the success message."""
    key = idempotency_key(context.request)
    result = context.services.handler.execute(command, actor=context.user.actor, key=key, expect=expect)
    return _report(context, result, success, action)


def describe(effect: Effect, action: str) -> str:
    """Describe an effect in one sentence, such as "Refund EUR 20.00"."""
    if effect.total:
        return f"Edit the order, for a new total of {format_money(effect.total)}"
    units = ", ".join(_unit_texts(effect.units))
    if len(effect.units) > MAX_INLINE_LINES:
        units = f"{sum(item.quantity for item in effect.units)} units in {len(effect.units)} lines"
    if delivery := _describe_delivery(effect):
        effect = replace(effect, stock=(), incoming=())
    consequences = ", ".join(filter(None, (delivery, format(replace(effect, units=()), TIMES))))
    if action:
        text = " and ".join(filter(None, (action.replace("{units}", units), consequences)))
    else:
        text = " for ".join(filter(None, (consequences, units)))
    return text[:1].upper() + text[1:]


def _describe_delivery(effect: Effect) -> str:
    """Describe the stock changes of one SKU of a delivery or transfer as one action."""
    if len(effect.incoming) != 1:
        return ""
    [incoming] = effect.incoming
    match effect.stock:
        case [] if incoming.outstanding:
            return format(incoming, TIMES)
        case []:
            return f"stop expecting {incoming.sku} at {incoming.warehouse} in delivery {incoming.delivery}"
        case [StockChange(destination="") as receipt]:
            return f"{receipt:{TIMES}}, leaving {incoming.outstanding or 'none'} outstanding"
        case [sent] if incoming.outstanding:
            return (
                f"{sent:{TIMES}}, to arrive on {incoming.expected_on}" if incoming.expected_on else format(sent, TIMES)
            )
        case _:  # lost units return to the sending warehouse, which then writes them off
            return f"{effect.stock[-1]:{TIMES}} instead of receiving the units at {incoming.warehouse}"


def _unit_texts(units: Sequence[Units]) -> list[str]:
    return [f"{item.quantity} {TIMES} {item.sku}" for item in units]


def _notice(result: CommandResult) -> str:
    return f" {result.notice[:1].upper()}{result.notice[1:]}." if result.notice else ""


def _report(context: RequestContext, result: CommandResult, success: Redirect, action: str) -> Redirect:
    if result.refusal:
        raise CommandRefused(f"Too late: {result.refusal.reason}")
    notice = _notice(result)
    if result.status is Status.NO_CHANGE and notice:
        return replace(success, message=f"Nothing changed.{notice}", is_warning=True)
    if result.status in _NOT_APPLIED:
        return replace(success, message=_NOT_APPLIED[result.status], is_warning=True)
    message, summary = success.message, describe(result.effect, action)
    if result.status is Status.DUPLICATE:  # after a double click, the browser shows only this second response
        message = "This form was already submitted and was not applied again."
        summary = context.request.form.get("summary", "")
    if summary:
        message += f" Effect: {summary}."
    if result.effect.unbilled:
        message += " The needs-attention list shows what you can do about the unpaid goods."
    if result.awaited:
        message += " The cancellation completes when the pending external calls finish."
    return replace(success, message=message + notice, is_warning=not result.applied and not summary)
