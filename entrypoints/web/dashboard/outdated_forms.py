"""Refuse a form if the data that it would overwrite has changed since the user opened it.

The form carries a version of that data in a hidden field. After a refusal, the user gets a new form with the current
values. It omits the earlier input, which can include the old values.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from hashlib import sha256

from orderwright.entrypoints.web.dashboard.views import Page, RequestContext, Route, ViewResult

FIELD = "data_version"


class _Outdated(Exception):
    """The submitted version is not the current one."""


def refuse_outdated(
    routes: tuple[Route, Route], *, version: Callable[..., object], values: Callable[..., Mapping[str, object]]
) -> tuple[Route, Route]:
    """Add the check to the result of `action_routes`. Both functions take the arguments of the view.

    `version` must not return personal data. `values` returns the current values by label, and runs only for a refusal.
    """
    get, post = routes
    assert post.form is not None  # noqa: S101 - `action_routes` sets it
    form = post.form

    def current_version(context: RequestContext, **path: object) -> str:
        return sha256(ascii(version(context, **path)).encode()).hexdigest()

    def show(context: RequestContext, **path: object) -> Page:
        shown = context.request.form.get(FIELD) or current_version(context, **path)
        page = form(context, **path)
        return replace(page, data={**page.data, FIELD: shown})

    def submit(context: RequestContext, **path: object) -> ViewResult:
        def require_current() -> None:
            shown = context.request.form.get(FIELD)
            if shown and shown != current_version(context, **path):
                raise _Outdated

        try:
            return post.view(replace(context, precondition=require_current), **path)
        except _Outdated:
            # The version is read first, so that it is never newer than the values.
            current = {FIELD: current_version(context, **path), "current_values": values(context, **path)}
            page = form(context, **path)
            return Page(page.template, {**page.data, **current}, 409)

    return get._replace(view=show), post._replace(view=submit, form=show)


def count_events(kind: type, context: RequestContext, order_id: str) -> int:
    """Return how many events of a type an order has, as the version of the data that they change."""
    return sum(isinstance(event.recorded.event, kind) for event in context.order(order_id).events)
