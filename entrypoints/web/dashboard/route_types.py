"""The type with which each feature declares its dashboard routes. Routes that change data use POST."""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from orderwright.entrypoints.web.dashboard.request_context import Page, ViewResult
from orderwright.entrypoints.web.dashboard.roles import Role


class Route(NamedTuple):
    """A route. `view` receives a `RequestContext` and the path parameters. `form` redisplays rejected input."""

    path: str
    name: str
    required_role: Role
    view: Callable[..., ViewResult]
    method: str = "GET"
    form: Callable[..., Page] | None = None


def action_routes(
    path: str, name: str, view: Callable[..., ViewResult], form: Callable[..., Page], role: Role = Role.OPERATE
) -> tuple[Route, Route]:
    """Return the routes that show and submit an action's form. `form` takes the action's name first."""
    show = partial(form, name)
    return Route(path, f"{name}_form", role, show), Route(path, name, role, view, "POST", show)
